# shellcheck shell=bash
# Variables and functions that the Deploy scripts share. This file is sourced.

# shellcheck disable=SC2034
ROOT=$(cd "$(dirname "${BASH_SOURCE[0]}")/.." && pwd)
# The calling script, which stays valid after a change of directory.
SCRIPT=$(realpath -- "$0")

# The program that SwiftPM links from all test targets.
# shellcheck disable=SC2034
UNIT_TESTS=warblerPackageTests.xctest

# The programs that only tests and benchmarks run.
# shellcheck disable=SC2034
TEST_PROGRAMS=(warbler-sim micro-benchmarks audit-forger reference-data schema-compiler)

# The packages needed to build and run the server. libvips-tools creates thumbnails, and
# libxml2-utils parses pages for URL previews.
# shellcheck disable=SC2034
BUILD_PACKAGES=(git g++ librocksdb-dev libargon2-dev libssl-dev liblz4-dev zlib1g-dev libldap-dev
    qrencode libqrencode-dev libfido2-dev libseccomp-dev libyaml-dev libicu-dev libstemmer-dev
    libcmark-dev libre2-dev libcurl4-openssl-dev libcrypt-dev libisal-dev libjemalloc-dev libvips-tools
    libxml2-utils)

# The additional packages needed to build and run warbler-convert.
# shellcheck disable=SC2034
CONVERT_PACKAGES=(libpq-dev libsqlite3-dev libzip-dev curl)

# The packages that the linters, the unit tests and the report need beyond the server's build.
# shellcheck disable=SC2034
CHECK_PACKAGES=("${CONVERT_PACKAGES[@]}" python3 python3-venv shellcheck openssl)

# Prints the given Debian packages that are not installed.
missing_packages() {
    local name
    for name in "$@"; do
        [ "$(dpkg-query -W -f '${db:Status-Status}' "$name" 2>/dev/null)" = installed ] ||
            printf '%s\n' "$name"
    done
}

# Installs Debian packages as root or with sudo, and starts or enables no service.
# On failure, prints the command for the user to run and returns 1.
install_packages() {
    local sudo=() overrides name status=0
    printf 'Installing Debian packages: %s\n' "$*"
    if [ "$(id -u)" -ne 0 ]; then
        # sudo cannot ask for a password without a terminal.
        if [ -t 0 ]; then sudo=(sudo); else sudo=(sudo -n); fi
    fi
    # Package scripts start and enable services through these four programs. dpkg finds
    # replacements that do nothing first in its PATH, so no system file has to change.
    overrides=$(mktemp -d) || return 1
    for name in invoke-rc.d update-rc.d deb-systemd-helper deb-systemd-invoke; do
        ln -s /bin/true "$overrides/$name"
    done
    local apt=("${sudo[@]}" env DEBIAN_FRONTEND=noninteractive apt-get -q
        -o Acquire::Retries=0 -o Acquire::http::Timeout=15 -o DPkg::Lock::Timeout=120
        -o "DPkg::Path=$overrides:/usr/sbin:/usr/bin:/sbin:/bin")
    local install=("${apt[@]}" install -y --no-install-recommends --no-remove "$@")
    if ! "${sudo[@]}" true; then
        status=1
    elif ! "${install[@]}" >/dev/null 2>&1 </dev/null; then
        # The usual cause is a package list that is missing or out of date.
        "${apt[@]}" update >/dev/null 2>&1 </dev/null || true
        "${install[@]}" >"$overrides/log" 2>&1 </dev/null || {
            status=1
            tail -n 5 "$overrides/log"
        }
    fi
    rm -rf "$overrides"
    if [ "$status" -ne 0 ]; then
        printf 'Cannot install the packages, which requires root and a network. As root, run:\n\n'
        printf '    apt-get update && apt-get install --no-install-recommends %s\n\n' "$*"
    fi
    return "$status"
}

# Installs those of the given Debian packages that are missing.
install_missing_packages() {
    local missing
    mapfile -t missing < <(missing_packages "$@")
    [ "${#missing[@]}" -eq 0 ] || install_packages "${missing[@]}"
}

# Prints a digest of the names and contents of the files that the given `find` expression selects.
# It ignores the swap and backup files of editors.
digest_files() (
    cd "$ROOT" && find "$@" -type f ! -name '.*.sw?' ! -name '*~' ! -name '#*#' -print0 2>/dev/null |
        LC_ALL=C sort -z | xargs -0r sha256sum | sha256sum | cut -c -32
)

# Prints a digest of the files that program $1 is compiled from. Without an argument, it covers all programs.
source_digest() {
    local tests=Tests
    case ${1-} in warbler | warblerd | warbler-convert) tests=Tests/Sanitizers/Hooks ;; esac
    digest_files Package.swift Deploy/build Deploy/compiler.sh Sources "$tests" \
        \( ! -path 'Tests/*' -o -name '*.swift' -o -name '*.[ch]' \)
}

# Prints the upstream versions of the installed libraries of program $1, or of all programs.
# Debian's own revisions keep a library's interface.
library_versions() {
    local packages=("${BUILD_PACKAGES[@]}")
    case ${1-} in warbler | warblerd) ;; *) packages+=("${CONVERT_PACKAGES[@]}") ;; esac
    dpkg-query -W -f '${Package} ${source:Upstream-Version}\n' "${packages[@]}" 2>/dev/null | grep -e '-dev ' || true
}

# Prints the sources, the libraries and the Swift packages that program $1 would be built from now.
current_inputs() {
    source_digest "$1"
    library_versions "$1"
    grep -s '"revision"' "$ROOT/Package.resolved" || true
}

# Records that the program at path $1 was built from the current inputs.
record_inputs() { current_inputs "${1##*/}" >"${1%/*}/.${1##*/}.inputs"; }

forget_inputs() { rm -f "${1%/*}/.${1##*/}.inputs"; }

# Succeeds if the program at path $1 exists and was built from the current inputs.
has_current_inputs() { [ -x "$1" ] && cmp -s "${1%/*}/.${1##*/}.inputs" <(current_inputs "${1##*/}"); }

# Prints the comment at the top of the calling script and exits: with status 0 if the argument is --help.
show_help() {
    sed -n '2,/^[^#]/s/^# \{0,1\}//p' "$SCRIPT"
    case ${1-} in -h | --help) exit 0 ;; *) exit 64 ;; esac
}

# Prints the path of the C compiler that belongs to the Swift toolchain.
swift_clang() {
    local resources
    resources=$(swift -print-target-info | sed -n 's/.*"runtimeResourcePath": "\(.*\)".*/\1/p')
    echo "${resources%/lib/swift}/bin/clang"
}

# Prints Swift's major and minor version, such as `6 3`, or nothing if Swift is not installed.
swift_version() {
    command -v swift >/dev/null || return 0
    swift --version 2>/dev/null |
        sed -n 's/.*Swift version \([0-9]*\)\.\([0-9]*\).*/\1 \2/p' | head -n 1
}

# Formats a number of seconds. For example, 754 becomes 12m34s.
format_duration() {
    if [ "$1" -ge 60 ]; then
        printf '%dm%02ds' "$(($1 / 60))" "$(($1 % 60))"
    else
        printf '%ds' "$1"
    fi
}
