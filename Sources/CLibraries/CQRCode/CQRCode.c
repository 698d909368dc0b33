#include "CQRCode.h"

#include <qrencode.h>

size_t WQR_draw(const char *text, uint8_t *dots, size_t capacity) {
    QRcode *code = QRcode_encodeString8bit(text, 0, QR_ECLEVEL_M);
    if (code == NULL) return 0;
    size_t side = (size_t)code->width;
    if (side * side > capacity) side = 0;
    for (size_t i = 0; i < side * side; i++) dots[i] = code->data[i] & 1;
    QRcode_free(code);
    return side;
}
