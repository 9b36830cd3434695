"""Split the download of a whole class into the work of each student.

Each platform's `DownloadFormat` reads the names. This module does what is the same for all of them.
"""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace
from os.path import isdir
from pathlib import Path

from labs.archives import unpacking
from labs.archives.limited_process import SubmissionRefused, run_with_limits
from labs.grade.intake.platforms import PLATFORMS
from labs.grade.intake.platforms.download_format import DownloadPart
from labs.grade.intake.platforms.record import Platform
from labs.grade.intake.student_entry import StudentEntry, Upload
from labs.support.exit_status import BadUsage


@dataclass(frozen=True)
class Download:
    """A folder or an archive that may have come from a platform."""

    source: Path
    names: Sequence[str]
    """The files and folders at its top."""
    has_lab: Callable[[str], bool]
    """Takes one of `names`, and returns whether this file or folder is or contains a lab or an archive."""
    above: str = ""
    """The folder in the archive that contains `names`, with a slash at its end."""

    def read(self) -> tuple[list[StudentEntry], set[str]]:
        """Return an entry for each student or group, and the names that are not from the platform."""
        readings = [(platform, list(platform.download.read(self.names, self._content))) for platform in PLATFORMS]
        # Choose the platform that recognises the most parts, and among these the last.
        platform, recognised = max(reversed(readings), key=lambda reading: len(reading[1]))
        owned = defaultdict(list)
        for part in recognised:
            if part.id:
                owned[part.id].append(part)
        entries = []
        for same_id in owned.values():
            entries += [self._entry(platform, parts) for parts in self._by_owner(same_id)]
        return entries, set(self.names) - {part.path for part in recognised}

    def _content(self, name: str) -> bytes:
        try:
            return run_with_limits(unpacking.read_file, self.source, self.above + name)
        except SubmissionRefused:
            raise BadUsage(f"Cannot read {name} in {self.source}. Download the submissions again.") from None

    def _by_owner(self, parts: list[DownloadPart]) -> Iterator[list[DownloadPart]]:
        """Group parts that all have the same id by the name of their owner.

        If some parts are clear, an `unclear` one is used only if its owner's clear parts contain no lab.
        """
        named = defaultdict(list)
        for part in parts:
            if not part.unclear:
                named[part.name].append(part)
        unclear = [part for part in parts if part.unclear]
        if not named:
            yield unclear
            return
        without_lab = set()
        if unclear:
            without_lab = {name for name in named if not any(self.has_lab(part.path) for part in named[name])}
        for part in unclear:
            if part.name in without_lab:  # such as 00123_lab1.zip beside report.pdf
                named[part.name].append(part)
            else:
                print(f"Left out, because it is not clear whose file this is: {part.path}")
        yield from named.values()

    def _entry(self, platform: Platform, parts: list[DownloadPart]) -> StudentEntry:
        first = parts[0]
        folders = self._added_folders(parts) if platform.download.has_only_files else []
        kept, remarks = self._newest([part for part in parts if part not in folders])
        for part in folders:
            remarks.append(f"the archive counts, and not the folder {part.path}, which is not from {platform.name}")
        upload = self._upload(kept)
        unused = [part for part in parts if part not in kept and part not in folders]
        other_attempts = {part.attempt or 0 for part in unused if self.has_lab(part.path)}
        others = []
        for attempt in sorted(other_attempts):
            of_attempt = [part for part in parts if part.attempt == attempt]
            others.append(self._upload(of_attempt))
        # The name in an unclear part could be that of another student.
        name = first.name if first.name and not first.unclear else first.id
        entry = StudentEntry(
            first.id,
            name,
            self.source,
            only=upload.only,
            upload=upload,
            others=tuple(others),
            late=any(part.late for part in parts),
            team=first.team,
            remark="; ".join(remarks),
            platform=platform.name,
            aliases=first.aliases,
        )
        doubt = _doubt(parts)
        return replace(entry, refused=doubt, unmatched=True, team="") if doubt else entry

    def _upload(self, parts: list[DownloadPart]) -> Upload:
        paths = tuple(dict.fromkeys(f"{self.above}{part.path}/" for part in parts))
        return Upload(
            paths,
            attempt=max((part.attempt or 0 for part in parts), default=0),
            time=max((part.time for part in parts), default=""),
            unread_time=next((part.written_time for part in parts if not part.time), ""),
            other_times=tuple(time for part in parts for time in part.other_times),
        )

    def _added_folders(self, parts: list[DownloadPart]) -> list[DownloadPart]:
        """Return the folders beside a student's archive in an unpacked download."""
        if not any(unpacking.is_archive(self.source / part.path) for part in parts):
            return []
        return [part for part in parts if isdir(self.source / part.path)]

    def _newest(self, parts: list[DownloadPart]) -> tuple[list[DownloadPart], list[str]]:
        """Return the parts of the newest attempt that may contain a lab, and remarks about this choice."""
        series = defaultdict(list)
        for part in parts:
            series[part.series].append(part)
        older = set()
        remarks = []
        for versions in series.values():
            attempts = {part.attempt for part in versions}
            if len(attempts) == 1 or None in attempts:
                continue
            versions.sort(key=lambda part: part.attempt or 0, reverse=True)
            if newest := next((part for part in versions if self.has_lab(part.path)), None):
                older |= {part for part in versions if part.attempt != newest.attempt}
                which = "newest" if newest.attempt == versions[0].attempt else "newest with a lab"
                remarks.append(f"of {len(attempts)} attempts, the {which} counts: {newest.path}")
        return [part for part in parts if part not in older], remarks


def _doubt(parts: list[DownloadPart]) -> str:
    """Return why these parts may belong to different students, or ""."""
    path, count = Counter(part.path for part in parts).most_common(1)[0]
    if count > 1:  # the names differ only in unusual characters, so both would be copied to the same place
        return f"several files or folders have a name like {path}. Staff can remove all but one"
    first = parts[0]
    for part in parts:
        if (part.name, part.team) != (first.name, first.team):
            return f"it is not clear whose files {first.path} and {part.path} are"
    return ""
