// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpSessionConfig } from './capability-negotiation.ts'
import type { BgpDialOptions } from './peer-config.ts'
import { requiresNewSession } from './session-reset.ts'

const config: BgpSessionConfig = {
  localAsn: 64_500,
  remoteAs: 64_501,
  routerId: 1,
  holdMs: 90_000,
  keepaliveMs: null,
  connectMs: null,
  passive: false,
  families: ['ipv4', 'ipv6'],
  extendedNextHop: false,
  gracefulRestart: { restartSeconds: 60 },
  hostname: null,
}

const CHANGES: readonly Readonly<{ fields: Partial<BgpSessionConfig>; isNewSessionNeeded: boolean }>[] = [
  { fields: {}, isNewSessionNeeded: false },
  { fields: { keepaliveMs: 1000 }, isNewSessionNeeded: false },
  { fields: { connectMs: 1000 }, isNewSessionNeeded: false },
  { fields: { passive: true }, isNewSessionNeeded: false },
  { fields: { families: ['ipv6', 'ipv4'] }, isNewSessionNeeded: false },
  { fields: { gracefulRestart: { restartSeconds: 60 } }, isNewSessionNeeded: false },
  { fields: { families: ['ipv4'] }, isNewSessionNeeded: true },
  { fields: { localAsn: 1 }, isNewSessionNeeded: true },
  { fields: { remoteAs: 'external' }, isNewSessionNeeded: true },
  { fields: { routerId: 2 }, isNewSessionNeeded: true },
  { fields: { holdMs: 30_000 }, isNewSessionNeeded: true },
  { fields: { extendedNextHop: true }, isNewSessionNeeded: true },
  { fields: { gracefulRestart: { restartSeconds: 61 } }, isNewSessionNeeded: true },
  { fields: { gracefulRestart: null }, isNewSessionNeeded: true },
  { fields: { hostname: 'node1' }, isNewSessionNeeded: true },
]
for (const { fields, isNewSessionNeeded } of CHANGES) {
  test(`changing the BGP session config to ${JSON.stringify(fields)} ${isNewSessionNeeded ? 'requires a new session' : 'keeps the session'}`, () => {
    assert.equal(
      requiresNewSession({ config, dial: null }, { config: { ...config, ...fields }, dial: null }),
      isNewSessionNeeded,
    )
  })
}

const dial: BgpDialOptions = { to: { address: '192.0.2.1', port: 179 } }
const DIAL_CASES: readonly Readonly<{ fields: Partial<BgpDialOptions>; isSame: boolean }>[] = [
  { fields: {}, isSame: true },
  { fields: { minTtl: 0 }, isSame: true },
  { fields: { to: { address: '192.0.2.2', port: 179 } }, isSame: false },
  { fields: { to: { address: '192.0.2.1', port: 1790 } }, isSame: false },
  { fields: { from: '192.0.2.9' }, isSame: false },
  { fields: { device: 'red' }, isSame: false },
  { fields: { md5: 'secret' }, isSame: false },
  { fields: { minTtl: 255 }, isSame: false },
]
for (const { fields, isSame } of DIAL_CASES) {
  test(`requiresNewSession treats BGP dial options with ${JSON.stringify(fields)} as ${isSame ? 'equal to the original' : 'different from the original'}`, () => {
    assert.equal(requiresNewSession({ config, dial }, { config, dial: { ...dial, ...fields } }), !isSame)
  })
}
