#include "CCMark.h"

#include <cmark.h>
#include <stdbool.h>
#include <string.h>
#include <strings.h>

static bool has_safe_scheme(cmark_node *link) {
    const char *url = cmark_node_get_url(link);
    return strncasecmp(url, "https://", 8) == 0 || strncasecmp(url, "http://", 7) == 0 ||
           strncasecmp(url, "mailto:", 7) == 0;
}

static void replace_with_children(cmark_node *node) {
    cmark_node *child;
    while ((child = cmark_node_first_child(node)) && cmark_node_insert_before(node, child)) {}
    cmark_node_free(node);
}

static void replace_with_literal(cmark_node *node, cmark_node_type type) {
    cmark_node *literal = cmark_node_new(type);
    cmark_node_set_literal(literal, cmark_node_get_literal(node));
    cmark_node_free(cmark_node_replace(node, literal) ? node : literal);
}

char *WMD_html(const char *text, size_t count) {
    cmark_node *document = cmark_parse_document(text, count, CMARK_OPT_VALIDATE_UTF8);
    cmark_iter *iterator = cmark_iter_new(document);
    cmark_event_type event;
    // The iterator allows changes to a leaf that it has entered and to a node that it has left.
    while ((event = cmark_iter_next(iterator)) != CMARK_EVENT_DONE) {
        cmark_node *node = cmark_iter_get_node(iterator);
        switch (cmark_node_get_type(node)) {
        case CMARK_NODE_HTML_INLINE: replace_with_literal(node, CMARK_NODE_TEXT); break;
        case CMARK_NODE_HTML_BLOCK: replace_with_literal(node, CMARK_NODE_CODE_BLOCK); break;
        case CMARK_NODE_IMAGE:
            if (event == CMARK_EVENT_EXIT) replace_with_children(node);
            break;
        case CMARK_NODE_LINK:
            if (event == CMARK_EVENT_EXIT && !has_safe_scheme(node)) replace_with_children(node);
            break;
        default: break;
        }
    }
    cmark_iter_free(iterator);
    char *html = cmark_render_html(document, CMARK_OPT_HARDBREAKS);
    cmark_node_free(document);
    return html;
}

char *WMD_document(const char *text, size_t count) {
    return cmark_markdown_to_html(text, count, CMARK_OPT_VALIDATE_UTF8);
}

char *WMD_reference(const char *reference) {
    cmark_node *document = cmark_parse_document(reference, strlen(reference), CMARK_OPT_DEFAULT);
    cmark_node *paragraph = cmark_node_first_child(document);
    const char *literal = cmark_node_get_literal(cmark_node_first_child(paragraph));
    char *text = strdup(literal ? literal : reference);
    cmark_node_free(document);
    return text;
}
