"""Deferred imports of optional packages. Every pytest worker imports every test module, even to run one test."""

import importlib

from .prerequisites import not_installed


class LazyModule:
    """A module that is imported on first use. The test is skipped if the module is not installed."""

    def __init__(self, name):
        self._name = name

    def __getattr__(self, attribute):
        # pytest probes the globals of a test module for attributes such as `__test__`.
        if attribute.startswith("_"):
            raise AttributeError(attribute)
        try:
            module = importlib.import_module(self._name)
        except ImportError as problem:
            raise not_installed(f"The Python module {problem.name or self._name}") from problem
        return getattr(module, attribute)
