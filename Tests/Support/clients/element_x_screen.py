"""The timeline that an Element X user sees, and a helper that waits for it to change."""

import asyncio
import os

import matrix_sdk_python as sdk

SECONDS = 60


async def until(what, holds, seconds=SECONDS):
    """Polls `holds`, because the engine reports changes through callbacks on its own threads."""
    for _ in range(seconds * 20):
        if value := holds():
            print("held:", what, flush=True)
            return value
        await asyncio.sleep(0.05)
    print("did not hold:", what, flush=True)
    os._exit(1)


class Screen(sdk.TimelineListener):
    """The visible timeline of a room."""

    def __init__(self):
        self.items = []

    def on_update(self, diff):
        for change in diff:
            for item in getattr(change, "values", None) or [getattr(change, "value", None)]:
                if event := item and item.as_event():
                    self.items.append(str(event.content))

    def shows(self, text):
        return any(text in item for item in list(self.items))
