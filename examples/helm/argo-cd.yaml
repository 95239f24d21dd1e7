# SPDX-License-Identifier: Apache-2.0
# The Application of docs/guides/gitops.md. Replace the Git repository, the registry and the addresses with yours.
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata:
  name: metallb
  namespace: argocd
spec:
  project: default
  source:
    repoURL: https://git.example.org/metallb-ts.git
    targetRevision: v0.2.0
    path: deploy/helm/metallb
    helm:
      valuesObject:
        image: {registry: registry.example.org}
        addresses: [192.168.1.240-192.168.1.250]
  destination:
    server: https://kubernetes.default.svc
    namespace: metallb-system
  syncPolicy:
    automated: {selfHeal: true}
    syncOptions: [CreateNamespace=true, ServerSideApply=true]
    managedNamespaceMetadata:
      labels:
        pod-security.kubernetes.io/enforce: privileged
