# SPDX-License-Identifier: Apache-2.0
# rules: controller-row-2-no-pools
apiVersion: v1
kind: Service
metadata: {name: web}
spec: {type: LoadBalancer}
status: {loadBalancer: {ingress: [{ip: 192.0.2.1}]}}
