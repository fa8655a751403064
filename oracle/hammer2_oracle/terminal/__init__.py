"""Exit statuses, common options, progress and text output."""
