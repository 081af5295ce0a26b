"""Two of three disks are lost, and `oxkeeper recover` brings the ensemble back from the third.

    python3 -m compat.lost_disks --runs 50 --jobs 4     fifty runs from a new seed
    python3 -m compat.lost_disks --seed 7 --run 12      one of them again

Each run draws the survivor, whether it is running, the order of the starts and of `recover`, the pauses between them,
and whether the empty servers first form an ensemble and take writes. All three members must then serve the survivor's
writes. `site` has the helpers that the runs share with the black-box tests, and `runbook` runs commands from the docs.
"""
