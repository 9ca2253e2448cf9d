"""The current execution, and the parts of it that the layers below the runtime use."""
