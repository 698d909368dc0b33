// YAML parsing with libyaml.
#ifndef WARBLER_CLIBYAML_H
#define WARBLER_CLIBYAML_H
#include <stdbool.h>
#include <stddef.h>

typedef struct WYAML_Parser WYAML_Parser;

typedef enum {
    WYAML_ERROR,
    WYAML_SCALAR,
    WYAML_ALIAS,
    WYAML_SEQUENCE_START,
    WYAML_MAPPING_START,
    /// The end of a sequence, of a mapping or of the input.
    WYAML_END,
} WYAML_Kind;

/// One parser event. Its strings are valid until the next call with the same parser.
typedef struct {
    WYAML_Kind kind;
    /// The line on which the event starts, counted from 1.
    size_t line;
    /// The value of a scalar or the description of an error, as `length` bytes of UTF-8.
    const unsigned char *text;
    size_t length;
    /// Whether a scalar is neither quoted nor a block.
    bool isPlain;
    /// The anchor that the node defines or the alias refers to, or NULL.
    const unsigned char *anchor;
} WYAML_Event;

/// Creates a parser for a copy of `length` bytes of UTF-8. Returns NULL if memory is exhausted.
WYAML_Parser *WYAML_open(const char *text, size_t length);

/// Returns the next event. The boundaries between documents are skipped.
WYAML_Event WYAML_next(WYAML_Parser *parser);

void WYAML_close(WYAML_Parser *parser);
#endif
