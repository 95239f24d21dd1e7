// SPDX-License-Identifier: Apache-2.0
/** Runs the BGP password tests in a dedicated network namespace that contains a router. */
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('BGP passwords reach the speakers from their Secrets through the controller', () =>
  runTestsInNamespace(join(import.meta.dirname, 'bgp-passwords-cases.ts')))
