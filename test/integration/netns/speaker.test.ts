// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the controller and speaker binaries announce a Service address on a veth pair', () =>
  runTestsInNamespace(join(import.meta.dirname, 'speaker-cases.ts')))
