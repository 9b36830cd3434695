"""Build packages in a temporary folder, so that pip leaves no files in this one. All settings are in setup.cfg."""

from pathlib import Path
from tempfile import TemporaryDirectory

from setuptools import setup
from setuptools.command.build_py import build_py

FOR_HANDOUTS = "lab requirements.txt setup.cfg LICENSE .gitignore docs/README.md docs/*/*.md docs/pictures/*"


def outside_files() -> dict[Path, Path]:
    """Return the files outside of all packages that an installed harness needs, and where it looks for them."""
    return {file: "labs/handout/project" / file for each in FOR_HANDOUTS.split() for file in Path().glob(each)}


class Build(build_py):
    """Adds `outside_files` to wheels and source archives."""

    def run(self) -> None:
        super().run()
        for source, target in outside_files().items():
            self.mkpath(str(self.build_lib / target.parent))
            self.copy_file(str(source), str(self.build_lib / target))

    def get_source_files(self) -> list[str]:
        return [*super().get_source_files(), *map(str, outside_files())]


with TemporaryDirectory() as scratch:
    setup(cmdclass={"build_py": Build}, options={"build": {"build_base": scratch}, "egg_info": {"egg_base": scratch}})
