"""Polling for state that no event announces, such as the view of another node or the result of background work."""

import asyncio
import time


def eventually(read, description, seconds=60, *, until=bool, interval=None):
    """Calls `read` until its result satisfies `until`, and returns that result.

    After `seconds`, it fails with `description`, which states the expected condition, and the last result. With
    `math.inf`, only the test's time limit applies. An exception from `read` or `until` fails the test at once, so
    polling never hides an error.

    Without an `interval`, the pause is 0.1 to 0.5 seconds, and longer after a slow read. Most slow reads start the CLI,
    and a few tests that did so ten times per second would occupy both cores.
    """
    began = time.monotonic()
    deadline = began + seconds
    while not until(value := read()):
        _check(deadline, seconds, description, value)
        time.sleep(_pause(began, 0.1) if interval is None else interval)
        began = time.monotonic()
    return value


async def eventually_async(read, description, seconds=60):
    """Like `eventually`, but other tasks run between the calls of `read`."""
    began = time.monotonic()
    deadline = began + seconds
    while not (value := read()):
        _check(deadline, seconds, description, value)
        await asyncio.sleep(_pause(began, 0.05))
        began = time.monotonic()
    return value


def _pause(read_began, seconds_min):
    return min(max(seconds_min, 5 * (time.monotonic() - read_began)), 0.5)


def _check(deadline, seconds, description, value):
    if time.monotonic() >= deadline:
        raise AssertionError(f"Expected within {seconds} s: {description}. Last value: {value!r}")
