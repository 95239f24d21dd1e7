// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BgpSessionConfig } from './negotiate.ts'
import { isSameDial, needsNewSession } from './peer.ts'
import type { BgpDialOptions } from './peer-config.ts'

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

const CHANGES: readonly (readonly [Partial<BgpSessionConfig>, needed: boolean])[] = [
  [{}, false],
  [{ keepaliveMs: 1000 }, false],
  [{ connectMs: 1000 }, false],
  [{ passive: true }, false],
  [{ families: ['ipv6', 'ipv4'] }, false],
  [{ gracefulRestart: { restartSeconds: 60 } }, false],
  [{ families: ['ipv4'] }, true],
  [{ localAsn: 1 }, true],
  [{ remoteAs: 'external' }, true],
  [{ routerId: 2 }, true],
  [{ holdMs: 30_000 }, true],
  [{ extendedNextHop: true }, true],
  [{ gracefulRestart: { restartSeconds: 61 } }, true],
  [{ gracefulRestart: null }, true],
  [{ hostname: 'node1' }, true],
]
for (const [fields, needed] of CHANGES) {
  test(`changing the BGP session config to ${JSON.stringify(fields)} ${needed ? 'requires a new session' : 'keeps the session'}`, () => {
    assert.equal(needsNewSession(config, { ...config, ...fields }), needed)
  })
}

const dial: BgpDialOptions = { to: { address: '192.0.2.1', port: 179 } }
const DIAL_CASES: readonly (readonly [Partial<BgpDialOptions>, same: boolean])[] = [
  [{}, true],
  [{ minTtl: 0 }, true],
  [{ to: { address: '192.0.2.2', port: 179 } }, false],
  [{ to: { address: '192.0.2.1', port: 1790 } }, false],
  [{ from: '192.0.2.9' }, false],
  [{ device: 'red' }, false],
  [{ md5: 'secret' }, false],
  [{ minTtl: 255 }, false],
]
for (const [fields, same] of DIAL_CASES) {
  test(`isSameDial treats BGP dial options with ${JSON.stringify(fields)} as ${same ? 'equal to the original' : 'different from the original'}`, () => {
    assert.equal(isSameDial(dial, { ...dial, ...fields }), same)
  })
}
