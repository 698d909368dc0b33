#ifndef CBUILDINFO_H
#define CBUILDINFO_H

/// Returns the Git commit that `Deploy/build` wrote into this program, or "unknown".
const char *warbler_build_commit(void);

#endif
