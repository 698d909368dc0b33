// Reed-Solomon erasure codes from the system's ISA-L.
#ifndef WARBLER_CISAL_H
#define WARBLER_CISAL_H
#include <isa-l/erasure_code.h>
#endif
