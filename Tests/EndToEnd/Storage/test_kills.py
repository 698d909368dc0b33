"""SIGKILL at random times under load and during startup. No acknowledged write may be lost."""

import random
import time

import pytest

from harness.load import Load


@pytest.mark.timeout(240)
@pytest.mark.long_timeout(3600)
def test_kills_under_load_lose_duplicate_and_reorder_nothing(context):
    kill_count = context.pick(20, 200)
    seed = random.randrange(1 << 32)
    context.note(f"seed {seed}")
    rng = random.Random(seed)
    node = context.node().start()
    load = Load(node, seed=seed)
    repeated, starts = 0, []
    for number in range(kill_count):
        load.begin(f"r{number}")
        # Wait for a random count and a random time, so that kills hit busy and idle phases of the scheduler loop.
        reached = load.history.wait_for(load.history.acknowledged + rng.randrange(1, 120), 30)
        assert reached, f"the load has stalled\n{node.log_tail()}"
        time.sleep(rng.uniform(0, 0.05))
        node.kill()
        load.end()
        if number % 4 == 3:
            # Also kill the node during startup.
            node.launch()
            time.sleep(rng.uniform(0, 0.5))
            node.kill()
        begun = time.monotonic()
        node.start()
        starts.append(time.monotonic() - begun)
        repeated += load.repeat_unanswered()
        # Checking the whole history after every kill would make the test's duration quadratic.
        if number % 5 == 4 or number == kill_count - 1:
            load.check(node.port)
    node.stop()
    node.start()
    load.check(node.port)
    load.close()
    context.note(
        f"{kill_count} kills, {load.history.acknowledged} acknowledged, {repeated} repeated, "
        f"longest start {max(starts):.2f} s"
    )
