// SPDX-License-Identifier: Apache-2.0
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { StatusResponse } from '../diagnostics/status-response.ts'
import { pickClusterPanelData } from './detail-panel.ts'

const STATUS: StatusResponse = {
  at: '2026-01-01T00:00:00Z',
  version: '1.0.0',
  isLeader: true,
  leader: null,
  configured: true,
  staleConfig: [],
  warnings: [],
  findings: [],
  unchecked: [],
  nodes: [],
  pools: [],
  services: [],
  sessions: [],
  conflicts: [],
  globalServices: [],
}

const CASES: readonly Readonly<{ name: string; change: Partial<StatusResponse>; isRedrawn: boolean }>[] = [
  {
    name: 'a GlobalService',
    change: { globalServices: [{ service: 'a/web', address: '192.0.2.1', traffic: 'b', message: '' }] },
    isRedrawn: true,
  },
  { name: 'the version', change: { version: '1.0.1' }, isRedrawn: true },
  { name: 'the time', change: { at: '2026-01-01T00:00:02Z' }, isRedrawn: false },
]
for (const { name, change, isRedrawn } of CASES) {
  test(`the UI's cluster overview is ${isRedrawn ? '' : 'not '}redrawn when only ${name} changes`, () => {
    const [before, after] = [STATUS, { ...STATUS, ...change }].map((one) => JSON.stringify(pickClusterPanelData(one)))
    assert.equal(before !== after, isRedrawn)
  })
}
