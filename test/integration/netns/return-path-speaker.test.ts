// SPDX-License-Identifier: Apache-2.0
/** Tests the return path of speakers on an interface without an address. */
import '../../framework/netns/enter-sandbox.ts'
import { test } from 'node:test'
import { runReturnPathScenario } from './return-path-speaker-scenario.ts'

test('speakers send replies to the gateway from an interface without an address', (t) => runReturnPathScenario(t, {}))
