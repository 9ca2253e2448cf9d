"""The pytest plugin's fixture, which runs workflows in the test process against a real node."""
