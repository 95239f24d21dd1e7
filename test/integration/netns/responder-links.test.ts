// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the layer 2 responder follows interface changes in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'responder-link-changes-cases.ts')))

test('the layer 2 responder detects external hosts that claim its addresses', () =>
  runTestsInNamespace(join(import.meta.dirname, 'responder-conflict-cases.ts')))
