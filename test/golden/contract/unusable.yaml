apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: schema }
spec: { addresses: [192.0.2.0/24], autoAssign: "yes" }
---
apiVersion: metallb.io/v1beta1
kind: BGPAdvertisement
metadata: { name: cel }
spec: { aggregationLength: 24, serviceSelectors: [{ matchLabels: { a: b } }] }
---
apiVersion: metallb.io/v1beta1
kind: IPAddressPool
metadata: { name: elsewhere, namespace: default }
spec: { addresses: [192.0.2.0/24] }
