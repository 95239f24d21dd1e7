# Monitoring without Helm, with alerts whose links a browser can open. Write below where you publish docs/.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../../deploy/manifests/monitoring]
commonAnnotations: {docs: "https://git.example.org/metallb-ts/blob/main/docs"}
replacements:
  - source: {kind: PrometheusRule, fieldPath: metadata.annotations.docs}
    targets:
      - select: {kind: PrometheusRule}
        fieldPaths: [spec.groups.*.rules.*.annotations.runbook_url]
        options: {delimiter: /, index: 0}
