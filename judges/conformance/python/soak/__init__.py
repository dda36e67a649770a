"""The parts of the soak test; see soak_story.py."""
