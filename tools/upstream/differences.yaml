# SPDX-License-Identifier: Apache-2.0
# The intended differences from MetalLB's latest release, as compare.ts prints them. Each line states what MetalLB has.

- reason: Only we have these kinds.
  differences:
    - crd AddressReservation/v1alpha1 is not in MetalLB
    - crd BGPSessionState/v1beta1 is not in MetalLB
    - crd GlobalService/v1alpha1 is not in MetalLB

- reason: Only we have these fields. A revert names what they lose (src/features/revert/cli/metallb-fields.ts).
  differences:
    - crd BFDProfile/v1beta1.spec.strictStart is not in MetalLB
    - crd BGPAdvertisement/v1beta1.spec.asPrepend is not in MetalLB
    - crd BGPAdvertisement/v1beta1.spec.med is not in MetalLB
    - crd BGPPeer/v1beta2.spec.dynamicAddress is not in MetalLB
    - crd BGPPeer/v1beta2.spec.gracefulRestart is not in MetalLB
    - crd BGPPeer/v1beta2.spec.passive is not in MetalLB
    - crd BGPPeer/v1beta2.spec.passwordSecret.key is not in MetalLB
    - crd BGPPeer/v1beta2.spec.ttlSecurityHops is not in MetalLB
    - crd IPAddressPool/v1beta1.spec.allowExternalIPs is not in MetalLB
    - crd IPAddressPool/v1beta1.spec.announceClasses is not in MetalLB
    - crd IPAddressPool/v1beta1.spec.gateways is not in MetalLB
    - crd IPAddressPool/v1beta1.spec.loadBalancing is not in MetalLB
    - crd IPAddressPool/v1beta1.spec.retainFor is not in MetalLB

- reason: Our schema admits exactly the unsigned 32 bits of a local preference, which is also what MetalLB can read.
  differences:
    - crd BGPAdvertisement/v1beta1.spec.localPref has format="int32"
    - crd BGPAdvertisement/v1beta1.spec.localPref has minimum=none
    - crd BGPAdvertisement/v1beta1.spec.localPref has maximum=none

- reason: We write the same restriction in another way.
  differences:
    - crd BGPPeer/v1beta1.spec.peerPort has format=none
    - crd BGPPeer/v1beta2.spec.peerPort has format=none
    - crd BGPAdvertisement/v1beta1.spec has rules="!has(self.serviceSelectors) || self.serviceSelectors.size() == 0 ||
      ((!has(self.aggregationLength) || self.aggregationLength == 32) && (!has(self.aggregationLengthV6) ||
      self.aggregationLengthV6 == 128))"

- reason: We let users change this field of an existing peer.
  differences:
    - crd BGPPeer/v1beta2.spec.enableGracefulRestart has rules="self == oldSelf"

- reason: These keys are only in MetalLB's schema. None of its templates reads them.
  differences:
    - value configInLine is only in MetalLB
    - value fullNameOverride is only in MetalLB
    - value prometheus.podMonitor.additionalMonitors is only in MetalLB
    - value prometheus.prometheusRule.additionalMonitors is only in MetalLB

- reason: We have our own images.
  differences:
    - value controller.image.repository has default="quay.io/metallb/controller"
    - value speaker.image.repository has default="quay.io/metallb/speaker"

- reason: Each component is a Prometheus job of its own.
  differences:
    - value prometheus.podMonitor.jobLabel has default="app.kubernetes.io/name"
    - value prometheus.serviceMonitor.jobLabel has default="app.kubernetes.io/name"

- reason: Our Pods have a priority class, because evicting one interrupts Services.
  differences:
    - value controller.priorityClassName has default=""
    - value speaker.priorityClassName has default=""

- reason: Our templates have the same default, but move the port if another value uses it.
  differences:
    - value controller.livenessProbe.port has default=17472
    - value controller.readinessProbe.port has default=17472
    - value speaker.livenessProbe.port has default=17472
    - value speaker.readinessProbe.port has default=17472

- reason: Our probes wait longer for a busy daemon, and notice sooner that it is ready.
  differences:
    - value controller.livenessProbe.timeoutSeconds has default=1
    - value controller.readinessProbe.initialDelaySeconds has default=10
    - value controller.readinessProbe.periodSeconds has default=10
    - value speaker.livenessProbe.timeoutSeconds has default=1
    - value speaker.readinessProbe.initialDelaySeconds has default=10
    - value speaker.readinessProbe.periodSeconds has default=10

- reason: MetalLB's startup probe is that of FRR. Ours is the speaker's, and is on whenever its liveness probe is.
  differences:
    - value speaker.startupProbe.enabled has default=true
    - value speaker.startupProbe.failureThreshold has default=30

- reason: Our Deployment keeps fewer old ReplicaSets. Helm's rollbacks do not need them.
  differences:
    - value controller.revisionHistoryLimit has default=10

- reason: Our webhooks fail open, so that objects can be applied while no controller runs.
  differences:
    - value crds.validationFailurePolicy has default="Fail"

- reason: Without the flag, we use the port of MetalLB before 0.16. Both projects' charts and manifests set the flag.
  differences:
    - flag controller --port has default="9120"
    - flag speaker --port has default="9120"

- reason: Without the flag, control-plane nodes announce what no other node can.
  differences:
    - flag speaker --ignore-exclude-lb has default="false"
