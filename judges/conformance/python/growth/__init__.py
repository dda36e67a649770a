"""Counts what the services of a node cost. Each part runs in a network of its own, so all traffic there is its own."""
