"""The old name of `common.workload`. The `roles.py` of earlier handouts imports it."""

from common.workload import Kind, LoadDone, RunLoad, serve_load

__all__ = ["Kind", "LoadDone", "RunLoad", "serve_load"]
