"""Compiles the loops over records, if there is a C compiler; see ``ottla/common/compiled``.

pyproject.toml has everything else.
"""

import runpy
import shutil
import sys
from pathlib import Path

from setuptools import Extension, setup
from setuptools.command.build_ext import build_ext
from setuptools.errors import CCompilerError, ExecError, PlatformError

PACKAGE = "ottla.common.compiled"
FOLDER = Path(*PACKAGE.split("."))
COMPILED = runpy.run_path(str(FOLDER.resolve() / "__init__.py"))
BUILD = f"{PACKAGE}.{COMPILED['build_name']()}"


def extensions(temporary: str) -> list[Extension]:
    """Translate the modules to C."""
    from mypyc.build import mypycify  # noqa: PLC0415 -- slow, and only this step needs it

    library = f"{BUILD}.{COMPILED['LIBRARY']}"
    options = ["--config-file=", "--follow-imports=skip", "--ignore-missing-imports"]
    found = mypycify(
        [*options, *map(COMPILED["source_of"], COMPILED["MODULES"])],
        group_name=library,
        target_dir=temporary,
        opt_level="1",  # Higher levels take longer, and their code is no faster.
        debug_level="0",
    )
    for each in found:
        if not each.name.startswith(library):
            each.name = f"{BUILD}.{each.name}"
    return found


class Compile(build_ext):
    """Builds into the wheel, or for an editable installation into the source tree."""

    def run(self) -> None:
        """Compile, or say why the source will run interpreted."""
        is_in_place = self.editable_mode or self.inplace
        if is_in_place and COMPILED["is_compiled"]():
            return
        root = Path() if is_in_place else Path(self.build_lib)
        for outdated in (root / FOLDER).glob("build_*"):
            if outdated.name != COMPILED["build_name"]():
                shutil.rmtree(outdated)
        self.distribution.ext_modules = extensions(self.build_temp)
        compiling = build_ext(self.distribution)
        compiling.build_lib, compiling.build_temp = str(root), self.build_temp
        compiling.parallel, compiling.force = True, True
        compiling.ensure_finalized()
        try:
            compiling.run()
        except (CCompilerError, ExecError, PlatformError) as error:
            remedy = COMPILED["HOW_TO_COMPILE"]
            print(f"Ottla will run interpreted: {error}. To compile it, {remedy}.", file=sys.stderr)

    def get_outputs(self) -> list[str]:
        """Return nothing, because ``run`` writes its files where they belong."""
        return []

    def get_output_mapping(self) -> dict[str, str]:
        """Return nothing, like ``get_outputs``."""
        return {}


# The extension without sources marks the wheel as one for this Python and platform.
setup(cmdclass={"build_ext": Compile}, ext_modules=[Extension(BUILD, [])])
