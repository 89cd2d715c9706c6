"""A simulated Kafka cluster that a test can break. It runs `trial serve`, and uses its control interface."""

from .cluster import Cluster, Fault, Group, Partition, Result, TrialError

__all__ = ["Cluster", "Fault", "Group", "Partition", "Result", "TrialError"]
