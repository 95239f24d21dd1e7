# SPDX-License-Identifier: Apache-2.0
# Stands for MetalLB's chart: it leaves in a cluster what that leaves there, by the same names. In its Pods our own
# programs and Debian's FRR play the old parts.
apiVersion: v2
name: metallb
version: 0.0.0
