// SwiftPM requires at least one source file in a C target.
#include "CISAL.h"
