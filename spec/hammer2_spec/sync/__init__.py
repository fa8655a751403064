"""The resynchronization thread of current HAMMER2: its runs, properties, repairs and findings."""
