// SPDX-License-Identifier: Apache-2.0
/** Tests the return path of speakers without an address, with a strict rp_filter and a failing gateway. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runReturnPathScenario } from './return-path-speaker-scenario.ts'

test('speakers send replies to the gateway after a restart and after its failure', (t) =>
  runReturnPathScenario(t, { isStrict: true, hasFailures: true }))
