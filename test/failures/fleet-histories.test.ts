// SPDX-License-Identifier: Apache-2.0
import { test } from 'node:test'
import { checkHistories } from '../sim/fleet-histories.ts'
import { checkHostnameHistories } from '../sim/hostname-histories.ts'

test('10,000 histories of two to five clusters: each way leads clients to a cluster that serves', () =>
  checkHistories(10_000))

test('1,000 histories with differing specs: no DNS server denies a name that a cluster serves', () =>
  checkHostnameHistories(1000))
