"""Helpers that all other packages use, for paths, files, the folders of runs, exit statuses, text and pages."""
