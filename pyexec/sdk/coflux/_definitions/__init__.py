"""The options of tasks and workflows: their table, and how they are parsed, stored and sent."""
