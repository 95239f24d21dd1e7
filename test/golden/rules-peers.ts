// SPDX-License-Identifier: Apache-2.0
/** Behaviour rules and mutants for the validation of BGPPeers. */
import { defineRules } from './behavior-rule.ts'

export const PEER_RULES = [
  ...defineRules('peer', 'src/model/peer/parse-peer.ts', [
    ['my-asn', 'myASN is required', 'if (!myASN) reporter.error(', 'if (myASN === -1) reporter.error('],
    ['asn-missing', 'either peerASN or dynamicASN is required', 'if (!peerASN && !dynamicASN) {', 'if (false) {'],
    [
      'asn-twice',
      'peerASN and dynamicASN are mutually exclusive',
      '} else if (peerASN && dynamicASN) {',
      '} else if (false) {',
    ],
    [
      'multihop-internal',
      'ebgpMultiHop is not allowed for iBGP peers',
      '} else if (peerASN && peerASN === myASN && ebgpMultiHop) {',
      '} else if (false) {',
    ],
    [
      'multihop-external',
      'ebgpMultiHop is allowed for eBGP peers',
      '} else if (peerASN && peerASN === myASN && ebgpMultiHop) {',
      '} else if (peerASN && ebgpMultiHop) {',
    ],
    ['place-missing', 'either peerAddress or interface is required', 'if (!peerAddress && !device) {', 'if (false) {'],
    [
      'place-twice',
      'peerAddress and interface are mutually exclusive',
      '} else if (peerAddress && device) {',
      '} else if (false) {',
    ],
    ['address', 'peerAddress must be a valid IP address', "reporter.error('invalidIp', `spec.${key}`, message)", ''],
    [
      'source-address',
      'sourceAddress must be a valid IP address',
      "spec.sourceAddress ? readIp(spec.sourceAddress, 'sourceAddress', reporter) : null",
      'null',
    ],
    [
      'router-id',
      'routerID must be a valid address',
      'spec.routerID ? readRouterId(spec.routerID, reporter) : null',
      'null',
    ],
    [
      'bfd-profile',
      'the BFDProfile that a peer references must exist',
      'if (!bfdProfile || profiles.has(bfdProfile)) return',
      'return',
    ],
  ]),
  ...defineRules('peer', 'src/model/peer/parse-bgp-timers.ts', [
    [
      'hold-short',
      'a non-zero hold time must be at least 3 seconds',
      '(holdMs !== 0 && holdMs < MIN_HOLD_TIME_MS)',
      'false',
    ],
    [
      'hold-zero',
      'a hold time of 0 is allowed',
      '(holdMs !== 0 && holdMs < MIN_HOLD_TIME_MS)',
      'holdMs < MIN_HOLD_TIME_MS',
    ],
    [
      'hold-whole-seconds',
      'the hold time is truncated to whole seconds',
      'Math.trunc(exactHold / 1000) * 1000',
      'exactHold',
    ],
    [
      'hold-from-keepalive',
      'an unset hold time defaults to three times the keepalive time',
      'keepalive === null ? null : keepalive * 3',
      'null',
    ],
    [
      'keepalive-long',
      'the keepalive time must not exceed the hold time',
      '} else if (keepaliveMs > exactHold || keepaliveMs < 0) {',
      '} else if (false) {',
    ],
    [
      'connect-time',
      'connectTime must be a whole number of seconds',
      'countedMs < 1000 || countedMs > MAX_CONNECT_TIME_MS || countedMs % 1000 !== 0',
      'false',
    ],
  ]),
  ...defineRules('peer', 'src/model/peer/parse-bgp-timers.ts', [
    ['duration', 'a timer field must be a valid duration', 'if (ms === undefined) {', 'if (false) {'],
    [
      'hold-unset',
      'an unset hold time of a v1beta1 BGPPeer is not defaulted',
      'readDuration(spec.holdTime, ',
      "readDuration(spec.holdTime ?? '90s', ",
    ],
    [
      'keepalive-unset',
      'an unset keepalive time of a v1beta1 BGPPeer is not defaulted',
      'readDuration(spec.keepaliveTime, ',
      "readDuration(spec.keepaliveTime ?? '30s', ",
    ],
  ]),
  ...defineRules('ext-peer', 'src/model/peer/parse-bgp-timers.ts', [
    [
      'restart-time',
      'gracefulRestart.restartTime must be from 1 s to 4095 s',
      'restartMs < 1000 || restartMs > MAX_RESTART_TIME_MS',
      'false',
    ],
    [
      'restart-contradiction',
      'enableGracefulRestart and gracefulRestart.enabled must agree',
      'if (legacyFlag !== undefined && section !== undefined && legacyFlag !== section.enabled) {',
      'if (false) {',
    ],
  ]),
  ...defineRules('peer', 'src/model/config/group-by-kind.ts', [
    [
      'old-version',
      'a v1beta1 BGPPeer is accepted',
      "apiVersion.startsWith('metallb.io/') && CONFIGURATION_KINDS.has(kind)",
      "apiVersion.startsWith(kind === 'BGPPeer' ? 'metallb.io/v1beta2' : 'metallb.io/') && CONFIGURATION_KINDS.has(kind)",
    ],
  ]),
  ...defineRules('peer', 'src/model/peer/parse-bgp-password.ts', [
    ['password-twice', 'password and passwordSecret must not both be set', 'if (spec.password) {', 'if (false) {'],
    [
      'secret-missing',
      'the password Secret must exist',
      "reporter.transient('unknownSecret', 'spec.passwordSecret.name', message)",
      '',
    ],
    [
      'secret-type',
      'the password Secret must have a supported type',
      'if (!isPasswordSecretType(type)) {',
      'if (false) {',
    ],
    [
      'secret-key',
      'the password Secret must contain the key',
      "reporter.error('invalidSecret', 'spec.passwordSecret.key', `Secret ${name} ${value.error}`)",
      '',
    ],
  ]),
  ...defineRules('ext-peer', 'src/model/peer/parse-bgp-password.ts', [
    [
      'secret-opaque',
      'a password Secret of type Opaque is accepted',
      "new Set(['kubernetes.io/basic-auth', 'Opaque'])",
      "new Set(['kubernetes.io/basic-auth'])",
    ],
    [
      'secret-own-key',
      'passwordSecret.key overrides the default key "password"',
      "const { name = '', key = DEFAULT_PASSWORD_SECRET_KEY } = spec.passwordSecret ?? {}",
      "const { name = '' } = spec.passwordSecret ?? {}\n  const key = DEFAULT_PASSWORD_SECRET_KEY",
    ],
  ]),
  ...defineRules('peer', 'src/model/peer/peer-conflicts.ts', [
    [
      'same-place',
      'two peers with the same address must not select the same node',
      'if (earlier.length === 0) continue',
      'continue',
    ],
    [
      'same-place-apart',
      'two peers with the same address are allowed on disjoint nodes',
      '.filter((peer) => haveCommonNode(peer, later, nodes))',
      '',
    ],
    [
      'same-place-vrf',
      'two peers with the same address are allowed in different VRFs',
      "${vrf === null ? '' : ` in VRF ${truncateName(vrf)}`}",
      '',
    ],
  ]),
  ...defineRules('ext-peer', 'src/model/peer/peer-conflicts.ts', [
    [
      'bfd-profiles',
      'two peers that share a BFD session must use the same BFDProfile',
      'if (earlier) reportBfdConflict(',
      'if (false) reportBfdConflict(',
    ],
    [
      'bfd-profiles-apart',
      'two peers on disjoint nodes may use different BFDProfiles',
      'const earlier = onOtherPorts.find((peer) => haveCommonNode(peer, later, nodes))',
      'const [earlier] = onOtherPorts',
    ],
    [
      'bfd-profiles-ways',
      'a single-hop and a multihop peer with the same address may use different BFDProfiles',
      'const path = [sourceAddress && formatIp(sourceAddress), vrf, ebgpMultiHop]',
      'const path = [sourceAddress && formatIp(sourceAddress), vrf]',
    ],
  ]),
  ...defineRules('ext-peer', 'src/model/peer/peer-conflicts.ts', [
    [
      'ports-apart',
      'two peers with the same address are allowed on different ports',
      '${endpoint} port ${port}',
      '${endpoint}',
    ],
  ]),
]
