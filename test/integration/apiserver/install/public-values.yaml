# SPDX-License-Identifier: Apache-2.0
# The keys and shapes of values for MetalLB's chart in public repositories on GitHub, with other addresses and hosts.
# `parent`: they stand under `metallb` in the values of a chart that depends on MetalLB's.
# `noticed`: the keys that the notes name.
parts:
  - &probe {enabled: true, failureThreshold: 3, initialDelaySeconds: 10, periodSeconds: 10, successThreshold: 1, timeoutSeconds: 1}
  - &small {requests: {cpu: 100m, memory: 100Mi}, limits: {cpu: 200m, memory: 200Mi}}
  - &account {create: true, name: "", annotations: {}}
  - &scraping {jobLabel: app.kubernetes.io/name, interval: null, metricRelabelings: [], relabelings: []}
  - &monitor {additionalLabels: {}, annotations: {}, tlsConfig: {insecureSkipVerify: true}}
  - &warning {enabled: true, labels: {severity: warning}}
  - &rules
    enabled: true
    additionalLabels: {}
    annotations: {}
    staleConfig: *warning
    configNotLoaded: *warning
    addressPoolExhausted: {enabled: true, labels: {severity: critical}, excludePools: ""}
    addressPoolUsage: {enabled: true, thresholds: [{percent: 75, labels: {severity: warning}}], excludePools: ""}
    bgpSessionDown: *warning
    extraAlerts: []
  - &prometheus
    scrapeAnnotations: false
    rbacPrometheus: true
    serviceAccount: ""
    namespace: ""
    podMonitor: {<<: *scraping, enabled: false, additionalLabels: {}, annotations: {}}
    serviceMonitor: {<<: *scraping, enabled: true, speaker: *monitor, controller: *monitor}
    prometheusRule: *rules
  - &oldPrometheus
    <<: *prometheus
    metricsPort: 7472
    speakerMetricsTLSSecret: ""
    controllerMetricsTLSSecret: ""
    rbacProxy: {repository: registry.example.org/kube-rbac-proxy, tag: v0.12.0, pullPolicy: null}
  - &pod
    enabled: true
    logLevel: info
    serviceAccount: *account
    resources: {}
    nodeSelector: {}
    tolerations: []
    priorityClassName: ""
    runtimeClassName: ""
    affinity: {}
    podAnnotations: {}
    labels: {}
    livenessProbe: *probe
    readinessProbe: *probe
    extraContainers: []
  - &controller
    <<: *pod
    image: {repository: registry.example.org/metallb/controller, tag: null, pullPolicy: null}
    strategy: {type: RollingUpdate}
    securityContext: {runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534}
  - &speaker
    <<: *pod
    image: {repository: registry.example.org/metallb/speaker, tag: null, pullPolicy: null}
    updateStrategy: {type: RollingUpdate}
    securityContext: {}
    tolerateMaster: true
    memberlist: {enabled: true, mlBindPort: 7946, mlBindAddrOverride: "", mlSecretKeyPath: /etc/ml_secret_key}
    excludeInterfaces: {enabled: true}
    ignoreExcludeLB: false
    startupProbe: {enabled: true, failureThreshold: 30, periodSeconds: 5}
    frr: {enabled: false, image: {repository: registry.example.org/frr, tag: 9.1.0, pullPolicy: null}, metricsPort: 7473, resources: {}}
    reloader: {resources: {}}
    frrMetrics: {resources: {}}
  - &initContainers {cpFrrFiles: {resources: {}}, cpReloader: {resources: {}}, cpMetrics: {resources: {}}}
  - &whole
    imagePullSecrets: []
    nameOverride: ""
    fullnameOverride: ""
    loadBalancerClass: ""
    rbac: {create: true}
    crds: {enabled: true, validationFailurePolicy: Fail}
    frrk8s: {enabled: false, external: false, namespace: ""}

files:
  - source: gyulaasztalos/ArgoCD apps/metallb/values.yaml
    values:
      <<: *whole
      tls: {cipherSuites: "", curvePreferences: "", minVersion: "", controllerMetricsTLSSecret: "", speakerMetricsTLSSecret: ""}
      prometheus: {<<: *prometheus, metricsPort: 9120, serviceAccount: prometheus, namespace: monitoring}
      controller: {<<: *controller, webhookMode: enabled, livenessProbe: {<<: *probe, port: 17472}, readinessProbe: {<<: *probe, port: 17472}}
      speaker: {<<: *speaker, bgpDebounceTimeout: null, initContainers: *initContainers, livenessProbe: {<<: *probe, port: 17472}}
      frrk8s: {enabled: true, external: false, namespace: ""}
      frr-k8s: {prometheus: {rbacPrometheus: true, serviceAccount: prometheus, namespace: monitoring, serviceMonitor: {enabled: true}}}
      networkpolicies: {enabled: false, defaultDeny: false, apiPort: 6443}
    noticed:
      [controller.image, frr-k8s, frrk8s, speaker.frr, speaker.frrMetrics, speaker.image, speaker.initContainers, speaker.reloader]

  - source: InnerCode-LA/k8s-homelab apps/metallb/values.yaml
    values:
      <<: *whole
      prometheus: {<<: *oldPrometheus, scrapeAnnotations: true}
      controller: {<<: *controller, resources: *small, tlsMinVersion: VersionTLS12, tlsCipherSuites: ""}
      speaker: {<<: *speaker, resources: *small}
    noticed:
      [controller.image, controller.tlsMinVersion, frrk8s, prometheus.rbacProxy, speaker.frr, speaker.frrMetrics, speaker.image, speaker.reloader]

  - source: mithr4ndir/k8s-argocd infrastructure/metallb/values.yaml
    values:
      <<: *whole
      nameOverride: metallb-system
      prometheus: {<<: *oldPrometheus, serviceMonitor: {enabled: false}, prometheusRule: {<<: *rules, enabled: false}}
      controller: {<<: *controller, tlsMinVersion: VersionTLS12, tlsCipherSuites: ""}
      speaker: {<<: *speaker, memberlist: {enabled: false, mlBindPort: 7946}, initContainers: *initContainers}
      networkpolicies: {enabled: false, defaultDeny: false, apiPort: 6443}
    noticed:
      [controller.image, controller.tlsMinVersion, frrk8s, prometheus.rbacProxy, speaker.frr, speaker.frrMetrics, speaker.image, speaker.initContainers, speaker.reloader]

  - source: sapcc/helm-charts system/metallb/values.yaml
    values:
      fullnameOverride: metallb
      existingConfigMap: metallb-config
      rbac: {create: true}
      psp: {create: true}
      prometheus:
        scrapeAnnotations: false
        serviceMonitor: {<<: *scraping, enabled: false, interval: ""}
        prometheusRule: {enabled: false}
      serviceAccounts: {controller: {create: true, name: ""}, speaker: {create: true, name: ""}}
      controller:
        {image: {repository: metallb/controller, tag: v0.8.1, pullPolicy: IfNotPresent}, resources: {}, nodeSelector: {}, tolerations: [], affinity: {}}
      speaker:
        {image: {repository: metallb/speaker, tag: v0.8.1, pullPolicy: IfNotPresent}, resources: {}, nodeSelector: {}, tolerations: [], affinity: {}}
    noticed: [controller.image, existingConfigMap, psp, serviceAccounts, speaker.image]

  - source: aenix-io/cozystack system/metallb/values.yaml
    parent: true
    values: {crds: {enabled: true}, speaker: {tolerateMaster: false}, publicAddresses: [192.0.2.4], privateAddresses: [10.0.0.200-10.0.0.250]}
    noticed: [privateAddresses, publicAddresses]

  - source: bart-kochanowicz/homelab system/metallb/values.yaml
    parent: true
    values:
      fullnameOverride: metallb
      loadBalancerClass: metallb.io/metallb
      crds: {enabled: false}
      frrk8s: {enabled: false}
      speaker:
        ignoreExcludeLB: true
        frr: {enabled: false}
        image: &pinned {tag: "v0.16.1@sha256:0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"}
        securityContext: {seccompProfile: {type: RuntimeDefault}}
        resources: *small
      controller:
        image: *pinned
        securityContext: {runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
        tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
        resources: *small
    noticed: [controller.image, frrk8s, speaker.frr, speaker.image]

  - source: hzhou0/homelab metallb/values.yaml
    parent: true
    values:
      enabled: true
      crds: {enabled: true}
      frrk8s: {enabled: false}
      speaker: {enabled: true, frr: {enabled: false}, logLevel: info}
      controller: {enabled: true, logLevel: info}
    noticed: [frrk8s, speaker.frr]

  - source: Shivppatel/k8s apps/metallb/values.yaml
    parent: true
    values:
      speaker: {ignoreExcludeLB: true}
      controller: {enabled: true, image: {pullPolicy: Always}}
      prometheus: {serviceAccount: prometheus, namespace: observability, serviceMonitor: {enabled: true}}
      frr-k8s: {prometheus: {serviceMonitor: {enabled: true}}}
    noticed: [frr-k8s]

  - source: KarafrOrg/infra-network metallb/values.yaml
    parent: true
    values: {prometheus: {serviceMonitor: {enabled: true}}}

  - source: npawelek/home-ops kubernetes/apps/metallb-system/metallb/app/helmrelease.yaml
    values:
      crds: {enabled: true}
      prometheus:
        rbacPrometheus: false
        serviceMonitor: {enabled: true, interval: 30s, controller: {additionalLabels: {team: a}}, speaker: {additionalLabels: {team: a}}}
      controller: {resources: *small, tolerations: [{key: node-role.kubernetes.io/control-plane, effect: NoSchedule}]}
      speaker: {resources: *small, frr: {resources: *small}}
    noticed: [speaker.frr]

  - source: mchestr/home-cluster kubernetes/apps/metallb-system/metallb/app/helmrelease.yaml
    values: {crds: {enabled: true}, prometheus: {podMonitor: {enabled: false}, prometheusRule: {enabled: false}}}

  - source: truxnell/home-cluster kubernetes/apps/networking/metallb/app/helmrelease.yaml
    values:
      crds: {enabled: true}
      prometheusRule: {enabled: true}
      controller: {metrics: {enabled: true, serviceMonitor: {enabled: true}}}
      speaker: {metrics: {enabled: true, serviceMonitor: {enabled: true}}}
    noticed: [controller.metrics, prometheusRule, speaker.metrics]

  - source: fede-r1c0/homelab apps/metallb/values.yaml
    values:
      controller: {resources: *small, service: {type: ClusterIP}, replicaCount: 1}
      speaker: {resources: *small, hostNetwork: true, daemonSet: {enabled: true}, frr: {enabled: false}}
      frr: {enabled: false}
      frrk8s: {enabled: false}
    noticed: [controller.replicaCount, controller.service, frr, frrk8s, speaker.daemonSet, speaker.frr, speaker.hostNetwork]

  - source: Frikanalen/gitops apps/metallb/values.yaml
    values:
      prometheus: {metricsPort: 7472, prometheusRule: {enabled: false}}
      controller: {enabled: true, logLevel: debug}
      speaker: {enabled: true, logLevel: debug, frr: {enabled: false}}
      crds:
        ippools: [{name: default, spec: {addresses: [192.0.2.1-192.0.2.1]}}]
        l2advertisements: [{name: default, spec: {ipAddressPools: [default]}}]
    noticed: [crds.ippools, crds.l2advertisements, speaker.frr]

  - source: freecloudinitiative/k3s-manifests infrastructure/metallb/values.yaml
    values: {controller: {enabled: true, replicas: 1, resources: *small}, speaker: {enabled: true, resources: *small}}

  - source: muhlba91/homelab-home-cluster-applications infrastructure/metallb/values.yaml
    values: {rbac: {create: true}, psp: {create: true}, controller: {resources: *small}, speaker: {resources: *small}}
    noticed: [psp]

  - source: IDiot29/labz infrastructure/metallb/values.yaml
    values: {logLevel: debug, speaker: {frr: {enabled: true}}}
    noticed: [logLevel, speaker.frr]

  - source: kenlasko/k8s metallb/values.yaml
    values:
      controller: &placed
        affinity:
          nodeAffinity:
            requiredDuringSchedulingIgnoredDuringExecution:
              nodeSelectorTerms:
                - matchExpressions:
                    - {key: node-role.kubernetes.io/control-plane, operator: DoesNotExist}
                    - {key: kubernetes.io/arch, operator: In, values: [amd64]}
      speaker: *placed

  - source: tyholling/deploy metallb-values.yaml
    values:
      controller: {strategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}, resources: {limits: null, requests: {cpu: 10m, memory: 10Mi}}}
      speaker: {updateStrategy: {rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}, resources: {limits: null, requests: {cpu: 10m, memory: 10Mi}}}

  - source: wiredquill/ai-demos metallb-values.yaml
    values:
      controller:
        image: {repository: registry.example.org/metallb/controller, tag: v0.14.8}
        resources: *small
        securityContext:
          {runAsNonRoot: true, runAsUser: 65534, fsGroup: 65534, allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
      speaker:
        image: {repository: registry.example.org/metallb/speaker, tag: v0.14.8}
        resources: *small
        securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL], add: [NET_RAW]}}
      rbac: {create: true}
      serviceAccount: {controller: {create: true, name: ""}, speaker: {create: true, name: ""}}
      prometheus: {serviceAccount: "", namespace: "", serviceMonitor: {enabled: false}, prometheusRule: {enabled: false}}
    noticed:
      - controller.image
      - controller.securityContext.allowPrivilegeEscalation
      - controller.securityContext.capabilities
      - controller.securityContext.readOnlyRootFilesystem
      - serviceAccount
      - speaker.image
      - speaker.securityContext.allowPrivilegeEscalation
      - speaker.securityContext.capabilities
      - speaker.securityContext.readOnlyRootFilesystem

  - source: defenseunicorns/zarf-package-k3d-airgap metallb/values.yaml
    values: {nameOverride: metallb, fullNameOverride: metallb, speaker: {frr: {enabled: false}}}
    noticed: [fullNameOverride, speaker.frr]
