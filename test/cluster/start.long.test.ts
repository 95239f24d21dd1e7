// SPDX-License-Identifier: Apache-2.0
import { join } from 'node:path'
import { test } from 'node:test'
import { runTestsInNamespace } from '../lab/wire-namespace.ts'

test('what a controller waits for when it starts (start-cases.ts, in a network namespace)', () =>
  runTestsInNamespace(join(import.meta.dirname, 'start-cases.ts')))
