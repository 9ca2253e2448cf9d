#!/bin/bash
# The pool sets the job's name, time limit and output, and starts the worker after the last line.
#SBATCH --cpus-per-task=2
#SBATCH --mem=2G
set -e

# Load modules here, so that the worker finds Python.
