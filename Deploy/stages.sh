# shellcheck shell=bash
# Runs the stages of Deploy/check and Deploy/test. A failing stage does not prevent the next one.
# Tests/report counts the results from the JUnit XML files that the stages write.

# shellcheck source=Deploy/shared.sh
. "$(dirname "${BASH_SOURCE[0]}")/shared.sh"
cd "$ROOT" || exit 1

# begin TIER: empties the tier's result directory and sets RESULTS.
begin() {
    RESULTS=$ROOT/.build-cache/results/$1 JOURNALS='' TESTED_FILES=$(tested_files)
    mkdir -p "$RESULTS" && exec 7>"$RESULTS.lock" || exit 1
    if ! flock -n 7; then
        printf 'This test tier is already running in this checkout. Wait for it to finish.\n' >&2
        exit 1
    fi
    rm -f "$RESULTS"/*
    SECONDS=0
    # pytest handles an interrupt itself, after which the shell would start the next stage.
    trap 'exit 130' INT TERM
}

# stage NAME COMMAND…: runs the command and records its duration and exit status. If the command writes
# $RESULTS/NAME.xml, the report counts the tests in that file. Otherwise the stage counts as one check.
stage() {
    local name=$1 began=$SECONDS status=0
    shift
    printf '\n=== %s\n' "$name"
    "$@" </dev/null 2>&1 7>&- || status=$?
    printf '%s\t%d\t%d\n' "$name" "$((SECONDS - began))" "$status" >>"$RESULTS/stages.tsv"
    return "$status"
}

# lint_stages all|changed: checks the Swift formatting, the Python code and the shell scripts. With `changed`,
# it checks only the Swift files and shell scripts that differ from HEAD or are untracked.
lint_stages() {
    local sources=(Package.swift Sources Tests) scripts changed
    mapfile -t scripts < <(grep -rlE '^#!.*\b(ba)?sh\b' Deploy Tests .ci | sort)
    if [ "$1" = changed ] && changed=$(changed_files); then
        mapfile -t sources < <(grep -E '^(Package|(Sources|Tests)/.*)\.swift$' <<<"$changed")
        # A change to a sourced file can affect any script.
        grep -q '^Deploy/.*\.sh$' <<<"$changed" ||
            mapfile -t scripts < <(printf '%s\n' "${scripts[@]}" | grep -xF -- "$changed")
    fi
    [ "${#sources[@]}" -eq 0 ] ||
        stage format swift format lint --strict --parallel --recursive --configuration .swift-format \
            "${sources[@]}"
    if Tests/lint --install; then
        stage python-lint Tests/lint
    else
        stage python-lint Tests/report --skip ruff "$RESULTS/python-lint.xml" \
            'ruff and mypy are not installed. Run Tests/lint with access to PyPI.'
    fi
    [ "${#scripts[@]}" -gt 0 ] || return 0
    if command -v shellcheck >/dev/null; then
        stage scripts shellcheck -x "${scripts[@]}"
    else
        stage scripts Tests/report --skip shellcheck "$RESULTS/scripts.xml" \
            'shellcheck is not installed. Install the Debian package shellcheck.'
    fi
}

# Prints the modified and untracked files. Fails outside a git checkout.
changed_files() {
    git diff --name-only --relative --diff-filter=d HEAD -- 2>/dev/null &&
        git ls-files --others --exclude-standard
}

# test_stage NAME COMMAND…: a stage whose command must write $RESULTS/NAME.xml.
test_stage() {
    # If the command exits early with status 0, the report finds this empty file and fails the stage.
    : >"$RESULTS/$1.xml"
    stage "$@"
}

# swift_tests NAME DIRECTORY OPTION…: runs the unit test program in DIRECTORY as one stage.
swift_tests() {
    test_stage "$1" run_swift_tests "$@"
}

run_swift_tests() {
    local log=$RESULTS/$1.log xml=$RESULTS/$1.xml status
    # The terminal shows only failures and the summary, and colour codes would defeat that filter.
    NO_COLOR=1 timeout --foreground --kill-after=30 3600 "$2/$UNIT_TESTS" --testing-library swift-testing \
        --xunit-output "$xml" "${@:3}" 2>&1 | tee "$log" | sed -unE '/^(✘|↳|✔ Test run)/p'
    status=${PIPESTATUS[0]}
    if [ "$status" -gt 1 ]; then
        printf 'The test program exited with status %d. Its output is in %s.\n' "$status" "$log"
        { grep -aE -A 25 'Fatal error|Program crashed| crashed:$' "$log" || tail -n 20 "$log"; } |
            head -n 80
    fi
    return "$status"
}

# use_python_tests TIER VARIANT: selects the tests that match PATTERN, and the programs that they run.
use_python_tests() {
    export WARBLER_BIN=$ROOT/.build-$2 PATH=$ROOT/.venv-tests/bin:$PATH
    PYTEST=("$ROOT/.venv-tests/bin/python" -m pytest --tier "$1" -k "$PATTERN")
}

# Prints a digest of the files that the tests depend on.
tested_files() {
    digest_files Package.swift README.md Deploy Sources Specs Tests .github \
        \( -name __pycache__ -o -name .pytest_cache \) -prune -o
}

# Sets JOURNALS to a directory that survives an interruption. A run with the same tier, pattern, files and
# dependencies finds the results of the earlier parts there. Call this after the build, which resolves the packages.
keep_journals() {
    local digest
    digest=$(sha256sum <<<"$TESTED_FILES $(current_inputs "$UNIT_TESTS") $(swift_version)
        $PATTERN ${WARBLER_SEED-} ${WARBLER_PREVIOUS_BIN-}")
    JOURNALS=$RESULTS-${digest:0:16}
    mkdir -p "$JOURNALS" && tar -C "$JOURNALS" -cf "$RESULTS/earlier-parts.tar" . || exit 1
    trap stop_if_edited EXIT
}

# Fails if a file has changed during this part of the run, and discards the part's results, which mix two versions.
stop_if_edited() {
    [ -n "$JOURNALS" ] && [ "$(tested_files)" != "$TESTED_FILES" ] || return 0
    rm -f "$JOURNALS"/* && tar -C "$JOURNALS" -xf "$RESULTS/earlier-parts.tar"
    JOURNALS=''
    printf 'A file has changed, so the results since the last start do not count. Run the command again.\n' >&2
    exit 1
}

# python_tests NAME WORKERS MARKERS PATH…: runs the selected tests as one stage.
python_tests() {
    local options=(--junit-xml "$RESULTS/$1.xml" -n "$2" -m "$3")
    stop_if_edited
    if [ -n "$JOURNALS" ]; then
        ln -s "$JOURNALS/$1" "$RESULTS/$1.journal"
        options+=("--journal=$JOURNALS/$1" --continue-on-collection-errors)
    fi
    test_stage "$1" run_pytest "${options[@]}" "${@:4}"
}

run_pytest() {
    "${PYTEST[@]}" "$@"
    local status=$?
    # Status 2 means that pytest was interrupted, perhaps by a signal that did not reach this script.
    [ "$status" -ne 2 ] || [ -z "$JOURNALS" ] || exit 130
    # Status 5 means that the pattern selects nothing in this stage.
    [ "$status" -eq 5 ] && [ -n "$PATTERN" ] || return "$status"
}

# Prints the summary and exits with the status of the whole run. The next run starts from the beginning.
finish() {
    stop_if_edited
    Tests/report "$RESULTS" "$SECONDS" "${PATTERN-}"
    local status=$?
    [ -z "$JOURNALS" ] || rm -rf "$JOURNALS"
    exit $((status != 0))
}
