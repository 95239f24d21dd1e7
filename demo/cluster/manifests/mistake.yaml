# SPDX-License-Identifier: Apache-2.0
# Overlaps the pool lan.
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata:
  name: second-pool
  namespace: metallb-system
spec:
  addresses:
    - 192.168.1.250-192.168.1.252
