// SPDX-License-Identifier: Apache-2.0
/** Tests that the nftables agent writes the rules of the VIP and resets connections without a sanitizer error. */
import '../../framework/netns/enter-sandbox.ts'
import { suite } from 'node:test'
import { buildSanitizedAgent } from '../../framework/nftables/conn-forwarding-fixture.ts'
import { defineDataPathTests } from './control-plane-data-path-suite.ts'

const agentBinary = await buildSanitizedAgent()

suite('the control-plane speaker with the sanitized agent', { concurrency: true }, () =>
  defineDataPathTests(agentBinary),
)
