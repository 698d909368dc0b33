#include "CLibYAML.h"

#include <stdlib.h>
#include <string.h>
#include <yaml.h>

struct WYAML_Parser {
    yaml_parser_t state;
    /// The last event, which owns the strings that the caller sees.
    yaml_event_t event;
    size_t length;
    unsigned char text[];
};

WYAML_Parser *WYAML_open(const char *text, size_t length) {
    WYAML_Parser *parser = calloc(1, sizeof *parser + length);
    if (parser == NULL || !yaml_parser_initialize(&parser->state)) {
        free(parser);
        return NULL;
    }
    parser->length = length;
    memcpy(parser->text, text, length);
    yaml_parser_set_input_string(&parser->state, parser->text, length);
    return parser;
}

static WYAML_Event failure(const WYAML_Parser *parser) {
    const yaml_parser_t *state = &parser->state;
    const char *problem = state->problem != NULL ? state->problem : "out of memory";
    size_t line = state->problem_mark.line + 1;
    // For a forbidden character, libyaml reports an offset and no line.
    if (state->error == YAML_READER_ERROR) {
        line = 1;
        for (size_t i = 0; i < state->problem_offset && i < parser->length; i++)
            line += parser->text[i] == '\n';
    }
    return (WYAML_Event){.kind = WYAML_ERROR,
                         .line = line,
                         .text = (const unsigned char *)problem,
                         .length = strlen(problem)};
}

WYAML_Event WYAML_next(WYAML_Parser *parser) {
    yaml_event_t *event = &parser->event;
    do {
        yaml_event_delete(event);
        if (!yaml_parser_parse(&parser->state, event)) return failure(parser);
    } while (event->type == YAML_STREAM_START_EVENT || event->type == YAML_DOCUMENT_START_EVENT ||
             event->type == YAML_DOCUMENT_END_EVENT);

    WYAML_Event result = {.kind = WYAML_END, .line = event->start_mark.line + 1};
    switch (event->type) {
    case YAML_SCALAR_EVENT:
        result.kind = WYAML_SCALAR;
        result.text = event->data.scalar.value;
        result.length = event->data.scalar.length;
        result.isPlain = event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE;
        result.anchor = event->data.scalar.anchor;
        break;
    case YAML_ALIAS_EVENT:
        result.kind = WYAML_ALIAS;
        result.anchor = event->data.alias.anchor;
        break;
    case YAML_SEQUENCE_START_EVENT:
        result.kind = WYAML_SEQUENCE_START;
        result.anchor = event->data.sequence_start.anchor;
        break;
    case YAML_MAPPING_START_EVENT:
        result.kind = WYAML_MAPPING_START;
        result.anchor = event->data.mapping_start.anchor;
        break;
    default:
        break;
    }
    return result;
}

void WYAML_close(WYAML_Parser *parser) {
    yaml_event_delete(&parser->event);
    yaml_parser_delete(&parser->state);
    free(parser);
}
