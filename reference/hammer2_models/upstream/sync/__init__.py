"""The resynchronization thread of upstream HAMMER2: its runs, properties, repairs and findings."""
