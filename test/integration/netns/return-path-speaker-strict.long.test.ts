// SPDX-License-Identifier: Apache-2.0
/** Tests the return path of speakers on an interface with an address and a strict rp_filter. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runReturnPathScenario } from './return-path-speaker-scenario.ts'

test('speakers send replies to the gateway with a strict rp_filter', (t) =>
  runReturnPathScenario(t, { isAddressed: true, isStrict: true }))
