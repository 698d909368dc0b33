"""Builds the small C programs and preloaded libraries that tests need."""

import subprocess

from .prerequisites import program


def compile_c(context, name, source, *flags):
    """Compiles `source` to the file `name` in the test's scratch directory, and returns its path."""
    compiler = program("gcc")
    output = context.scratch / name
    if not output.exists():
        output.parent.mkdir(exist_ok=True)
        words = [compiler, "-O1", "-x", "c", "-", "-o", str(output), *flags]
        subprocess.run(words, input=source, text=True, check=True)
    return output
