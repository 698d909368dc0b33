// QR code generation with libqrencode.
#ifndef WARBLER_CQRCODE_H
#define WARBLER_CQRCODE_H
#include <stddef.h>
#include <stdint.h>

/// Writes one byte per module (dot), row by row, with 1 for dark. Returns the side length in
/// modules, or 0 if the text is too long for a QR code or `capacity` is too small.
size_t WQR_draw(const char *text, uint8_t *dots, size_t capacity);
#endif
