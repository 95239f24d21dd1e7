// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../../framework/netns/network-namespace.ts'

test('the native addon withstands floods, pauses and resource exhaustion in a network namespace', () =>
  runTestsInNamespace(join(import.meta.dirname, 'native-addon-stress-cases.ts')))
