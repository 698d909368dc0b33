# shellcheck shell=bash
# Runs SwiftPM for Deploy/build. This file is sourced after shared.sh, in the root of the checkout.

# Each variant has its own SwiftPM directory in here.
VARIANTS=.build/variants
# SwiftPM compiles everything again if a path changes, so every variant builds under this name.
SCRATCH=$VARIANTS/active
RELEASE=$(uname -m)-unknown-linux-gnu/release
PRODUCTS=$SCRATCH/$RELEASE
HEADER=$ROOT/$VARIANTS/standard-library.pch

# Moves the directory of variant $1 to $SCRATCH. A new variant begins as a copy of the previous one, so the
# packages and the C modules are compiled only once. Every step can be interrupted.
activate_variant() {
    local previous module
    previous=$(cat "$SCRATCH/variant" 2>/dev/null)
    [ "$previous" != "$1" ] || return 0
    if [ ! -d "$VARIANTS/$1" ]; then
        rm -rf "$VARIANTS/new" && mkdir -p "$VARIANTS/new" || return 1
        [ -z "$previous" ] || cp -a "$SCRATCH/." "$VARIANTS/new" || return 1
        # The flags of Warbler's Swift modules differ between the variants.
        for module in Sources/*/*; do rm -f "$VARIANTS/new/$RELEASE/${module##*/}.build/"*.swift.o; done
        echo "$1" >"$VARIANTS/new/variant" && mv -T "$VARIANTS/new" "$VARIANTS/$1" || return 1
    fi
    [ -z "$previous" ] || mv -T "$SCRATCH" "$VARIANTS/$previous" || return 1
    rm -rf "$SCRATCH" && mv -T "$VARIANTS/$1" "$SCRATCH"
}

# Checks the system's libraries before the first build and after their upgrade. Meanwhile, it fetches the packages.
prepare_dependencies() {
    local fetch checked=$VARIANTS/checked-libraries
    ! cmp -s "$checked" <(library_versions) || return 0
    # The build reports a failure to fetch.
    swift package --scratch-path "$SCRATCH" resolve >/dev/null 2>&1 </dev/null &
    fetch=$!
    Deploy/check-libraries || { kill "$fetch" 2>/dev/null; return 1; }
    wait "$fetch"
    library_versions >"$checked"
}

# Precompiles the C++ standard headers. The two copies of BoringSSL would spend half of their time on them.
precompile_header() {
    printf '#include <%s>\n' algorithm array atomic functional limits memory optional string string_view \
        type_traits utility variant vector assert.h pthread.h stdint.h stdio.h stdlib.h string.h >"$HEADER.new"
    replace_if_different "$HEADER.new" "$HEADER.h" &&
        "$(swift_clang)" -x c++-header -std=c++17 -O2 -fblocks -fPIC "$HEADER.h" -o "$HEADER.new" &&
        replace_if_different "$HEADER.new" "$HEADER"
}

# Renames $1 to $2, unless both are equal. An unchanged file keeps its time, and so causes no compilation.
replace_if_different() {
    if cmp -s "$1" "$2"; then rm "$1"; else mv "$1" "$2"; fi
}

# Prints how many of the source files that the given programs need have an object file, as `DONE TOTAL`.
# SwiftPM's own counter is misleading, because a small C file and a Swift module each count as one step.
count_objects() {
    local program objects
    objects=$(for program in "$@"; do
        grep -F -A 2 "/${program%.xctest}.product/Objects.LinkFileList\":" "$SCRATCH/release.yaml"
    done 2>/dev/null | grep -oE '"[^"]+\.o"' | sort -u)
    [ -z "$objects" ] || echo "$(xargs ls -d <<<"$objects" 2>/dev/null | wc -l) $(wc -l <<<"$objects")"
}

# Prints the state of a build of the given programs.
describe_progress() {
    local compiled total
    read -r compiled total < <(count_objects "$@")
    if [ -z "$total" ]; then
        echo 'planning'
    elif [ "$compiled" -lt "$total" ]; then
        echo "$compiled of $total files compiled"
    else
        # How many files an edit affects is unknown until the compiler has read them.
        echo 'compiling the changes and linking'
    fi
}

# Builds the given programs in the active variant and prints the progress twice a minute. If the build
# fails, it prints the errors. The complete output is in .build/last-build.log.
swift_build() (
    local log=$ROOT/.build/last-build.log began=$SECONDS next=$((SECONDS + 15)) build
    # Every variant must pass the same flags, or the packages are compiled again.
    local flags=(-c release -debug-info-format none --scratch-path "$SCRATCH")
    # A sanitizer changes the standard headers, so those two variants do compile the C++ packages again.
    [[ $WARBLER_BUILD =~ ^(thread|address)$ ]] || flags+=(-Xcxx -include-pch -Xcxx "$HEADER")
    # `--build-tests` would add a flag, so the unit tests are built as a product.
    [ "$1" != "$UNIT_TESTS" ] || flags+=(--product "${UNIT_TESTS%.xctest}")
    CC=$(swift_clang) swift build "${flags[@]}" >"$log" 2>&1 </dev/null &
    build=$!
    trap 'kill "$build" 2>/dev/null; exit 130' INT TERM
    while kill -0 "$build" 2>/dev/null; do
        sleep 0.2
        [ "$SECONDS" -ge "$next" ] || continue
        next=$((SECONDS + 30))
        printf '  building for %s: %s\n' "$(format_duration $((SECONDS - began)))" "$(describe_progress "$@")"
    done
    if ! wait "$build"; then
        grep -E -A 4 '(error|warning):' "$log" | grep -v '^--$' | head -n 120
        printf 'The build failed. Its complete output is in %s.\n' "$log"
        return 1
    fi
    printf '  built in %s\n' "$(format_duration $((SECONDS - began)))"
)
