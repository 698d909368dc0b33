"""Runs the deterministic simulator, and verifies that it detects the planted bugs.

The seeds are the same for every commit, so a result does not depend on luck. WARBLER_SEED changes the first seed.
"""

import os
import re
import signal
import subprocess
from pathlib import Path

import pytest

from harness.node import Release

#: The simulator also checks that a run contains enough faults, which holds on average and not for every seed.
SEEDS_PER_TEST = 10
SEEDS_IN_CI = 5
#: A run with regions has a shorter fault phase, so that the long tier can afford 2,000 of them.
REGION_OPTIONS = ("--regions", "--minutes", 0.4)
REGION_SEEDS_IN_CI = 4
REGION_SEEDS_PER_TEST = 100
ACCOUNT_OPTIONS = ("--regional-accounts", "--minutes", 0.4)
#: Only the test build can run with upgrades, so the full tier uses that build too.
UPGRADE_OPTIONS = ("--upgrades", "--minutes", 0.5)
UPGRADE_SEEDS_PER_TEST = 50
#: The first node becomes slow after 5 seconds, so 30 seconds include the progress checks.
SLOW_OPTIONS = ("--slow-nodes", "--minutes", 0.5)
CONVERSATION_OPTIONS = ("--conversations", "--minutes", 0.5)
MEMBER_OPTIONS = ("--nodes", 3, "--members", "--minutes", 0.5)
#: A recovery determines the length of its run. Other faults begin only in its first 13 seconds.
RECOVERY_OPTIONS = ("--region-recovery", "--minutes", 0.3)
#: The options for the planted bugs in code that only some kinds of cluster run.
BUG_OPTIONS = {
    "no-fence": RECOVERY_OPTIONS,
    "token-not-reset": RECOVERY_OPTIONS,
    "own-write-ignored": REGION_OPTIONS,
    "served-before-stored": REGION_OPTIONS,
    "home-ignored": ACCOUNT_OPTIONS,
    "to-device-queue-not-loaded": ACCOUNT_OPTIONS,
    "damage-truncated": ("--nodes", 3, "--no-members", "--minutes", 0.5),
    "discard-not-stored": ("--nodes", 3, "--no-members", "--minutes", 0.5),
    "installation-not-stored": ("--nodes", 3),
    "installation-keeps-sessions": ("--nodes", 3, "--no-members"),
    "promoted-without-files": ("--nodes", 1, "--members", "--minutes", 0.5),
    "removal-unchecked": MEMBER_OPTIONS,
    "second-voter-dropped": MEMBER_OPTIONS,
    "slow-leader-stays": (*SLOW_OPTIONS, "--nodes", 3),
    "level-assumed": UPGRADE_OPTIONS,
    "majority-finalizes": ("--upgrades", "--nodes", 3, "--no-members", "--minutes", 0.3),
    "snapshot-not-converted": UPGRADE_OPTIONS,
    "private-receipt-shared": CONVERSATION_OPTIONS,
    "queued-poll-not-woken": CONVERSATION_OPTIONS,
    "timeout-skips-queue": CONVERSATION_OPTIONS,
}
#: The first seed for the bugs that the runs directly after seed 5 do not trigger.
BUG_SEEDS = {
    "to-device-queue-not-loaded": 10,
    "installation-keeps-sessions": 12,
    "no-fence": 17,
    "served-before-stored": 20,
}
#: The CPU time within which the simulator must find a planted bug.
DETECTION_SECONDS = 30

_BUG_LIST = Path(__file__).resolve().parents[2] / "Sources/Core/Primitives/PlantedBug.swift"
BUGS = re.findall(r'^ *case \w+ = "([a-z-]+)"$', _BUG_LIST.read_text(), re.MULTILINE)
assert BUGS, f"{_BUG_LIST} lists no bugs"


def _simulate(*arguments, limits=(), release=Release.CURRENT):
    command = ["prlimit", "--core=0", *limits, *release.command("warbler-sim"), *map(str, arguments)]
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace")


def _sweep(first, seeds, count, *, in_full=1):
    """Returns `count` consecutive ranges of seeds. All but the first `in_full` run only in the long tier."""
    return [pytest.param(first + n * seeds, seeds, marks=pytest.mark.long if n >= in_full else ()) for n in range(count)]


def _tail(run, lines):
    return "\n".join(run.stdout.splitlines()[-lines:])


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("offset", "seeds"),
    [
        pytest.param(0, SEEDS_IN_CI, marks=pytest.mark.ci),
        *((SEEDS_IN_CI + n * SEEDS_PER_TEST, SEEDS_PER_TEST) for n in range(10)),
    ],
)
def test_simulated_clusters_keep_all_invariants(offset, seeds):
    first = int(os.environ.get("WARBLER_SEED", 1)) + offset
    run = _simulate("--seed", first, "--seeds", seeds, "--minutes", 1)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("offset", "seeds"),
    [
        pytest.param(0, REGION_SEEDS_IN_CI, marks=pytest.mark.ci),
        (REGION_SEEDS_IN_CI, 12 - REGION_SEEDS_IN_CI),
        *_sweep(12, REGION_SEEDS_PER_TEST, 20),
    ],
)
def test_simulated_regions_keep_all_invariants(offset, seeds):
    first = int(os.environ.get("WARBLER_SEED", 1)) + offset
    run = _simulate("--seed", first, "--seeds", seeds, *REGION_OPTIONS)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("offset", "seeds"),
    [
        pytest.param(0, 2, marks=pytest.mark.ci),
        *_sweep(2, REGION_SEEDS_PER_TEST, 20),
    ],
)
def test_simulated_regional_accounts_keep_all_invariants(offset, seeds):
    first = int(os.environ.get("WARBLER_SEED", 1)) + offset
    run = _simulate("--seed", first, "--seeds", seeds, *ACCOUNT_OPTIONS)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("offset", "seeds"),
    [
        # Together, these four seeds contain every kind of event that the simulator requires.
        pytest.param(0, 4, marks=pytest.mark.ci),
        *((10 + n * UPGRADE_SEEDS_PER_TEST, UPGRADE_SEEDS_PER_TEST) for n in range(4)),
    ],
)
def test_simulated_upgrades_keep_all_invariants(offset, seeds):
    first = int(os.environ.get("WARBLER_SEED", 1)) + offset
    run = _simulate("--seed", first, "--seeds", seeds, *UPGRADE_OPTIONS, release=Release.NEXT)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("seeds", "options"),
    [pytest.param(2, ("--minutes", 1), marks=pytest.mark.ci), (50, ("--minutes", 1)), (100, REGION_OPTIONS)],
)
def test_simulated_key_rotations_keep_all_invariants(seeds, options):
    run = _simulate("--seed", os.environ.get("WARBLER_SEED", 1), "--seeds", seeds, "--key-rotation", *options)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("offset", "seeds"), [pytest.param(0, 3, marks=pytest.mark.ci), *_sweep(3, 100, 20)])
def test_healthy_majority_makes_progress_beside_slow_nodes(offset, seeds):
    run = _simulate("--seed", int(os.environ.get("WARBLER_SEED", 1)) + offset, "--seeds", seeds, *SLOW_OPTIONS)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("offset", "seeds"), [pytest.param(0, 2, marks=pytest.mark.ci), *_sweep(2, 25, 8)])
def test_simulated_replicas_with_changed_rows_are_repaired(offset, seeds):
    run = _simulate("--seed", int(os.environ.get("WARBLER_SEED", 1)) + offset, "--seeds", seeds, "--changed-rows")
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("offset", "seeds"), [pytest.param(0, 1, marks=pytest.mark.ci), (1, 100)])
def test_simulated_rooms_follow_their_groups(offset, seeds):
    run = _simulate("--seed", int(os.environ.get("WARBLER_SEED", 1)) + offset, "--seeds", seeds, "--groups")
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("offset", "seeds"), [pytest.param(0, 3, marks=pytest.mark.ci), (3, 100)])
def test_simulated_sync_responses_equal_the_responses_from_rows(offset, seeds):
    run = _simulate("--seed", int(os.environ.get("WARBLER_SEED", 1)) + offset, "--seeds", seeds, *CONVERSATION_OPTIONS)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(
    ("offset", "seeds"),
    # The third range is the first without regional accounts.
    [pytest.param(0, 2, marks=pytest.mark.ci), *_sweep(2, 50, 40, in_full=3)],
)
def test_simulated_region_recoveries_keep_all_invariants(offset, seeds):
    accounts = ["--regional-accounts"] if offset // 100 % 2 == 0 else []
    first = int(os.environ.get("WARBLER_SEED", 1)) + offset
    run = _simulate("--seed", first, "--seeds", seeds, *RECOVERY_OPTIONS, *accounts)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
@pytest.mark.parametrize(("offset", "seeds"), _sweep(0, 100, 5))
def test_simulated_membership_commands_keep_the_quorum_and_two_copies(offset, seeds):
    run = _simulate("--seed", int(os.environ.get("WARBLER_SEED", 1)) + offset, "--seeds", seeds, *MEMBER_OPTIONS)
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
def test_simulated_media_store_has_every_offloaded_file():
    run = _simulate("--seed", int(os.environ.get("WARBLER_SEED", 1)), "--seeds", 100, "--media-store")
    assert run.returncode == 0, _tail(run, 60)


@pytest.mark.timeout(900)
def test_anomaly_detection_meets_its_target_on_seeds_that_were_not_used_for_tuning():
    run = _simulate("--detection", "--seed", 6, "--seeds", 5)
    assert run.returncode == 0, _tail(run, 30)


@pytest.mark.planted
@pytest.mark.timeout(10 * DETECTION_SECONDS)
@pytest.mark.parametrize(
    "seed_offset",
    [pytest.param(0, marks=pytest.mark.ci), *(pytest.param(n, marks=pytest.mark.long) for n in (1_000_000, 2_000_000))],
)
@pytest.mark.parametrize("bug", BUGS)
def test_simulator_detects_planted_bug(bug, seed_offset):
    # From seed 5, the simulator finds most bugs within a few runs.
    seed = int(os.environ.get("WARBLER_SEED", BUG_SEEDS.get(bug, 5))) + seed_offset
    options = BUG_OPTIONS.get(bug, ())
    run = _simulate("--plant", bug, "--seed", seed, "--seeds", 100_000, *options, limits=[f"--cpu={DETECTION_SECONDS}"])
    # Status 1 reports a violated invariant. These signals mean that a node's own precondition failed.
    assert run.returncode in (1, -signal.SIGILL, -signal.SIGTRAP, -signal.SIGABRT), _tail(run, 5)
