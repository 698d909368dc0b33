// Markdown rendering with libcmark.
#ifndef WARBLER_CCMARK_H
#define WARBLER_CCMARK_H
#include <stddef.h>

/// Renders CommonMark as HTML and returns a string that the caller must free.
///
/// Raw HTML is escaped. An image, and a link that does not use HTTP, HTTPS or mailto, is replaced
/// by its text. Line breaks are preserved.
char *_Nonnull WMD_html(const char *_Nonnull text, size_t count);

/// Renders a page of the documentation as HTML and returns a string that the caller must free.
///
/// Relative links remain. Raw HTML and the targets of script links are omitted.
char *_Nonnull WMD_document(const char *_Nonnull text, size_t count);

/// Returns the text of one named HTML character reference, such as `&comma;`, as a string that the
/// caller must free. An unknown reference is returned unchanged.
char *_Nonnull WMD_reference(const char *_Nonnull reference);
#endif
