// SPDX-License-Identifier: Apache-2.0
/** Names the file with which a portable test starts `metallb`, because the launcher bin/metallb needs Linux. */
import { join } from 'node:path'

export const SOURCE_MAIN = join(import.meta.dirname, '../../src/main.ts')

/** The bundle if the test runner has built one, because it starts in half the time. Otherwise, it is the sources. */
export const METALLB_MAIN = process.env['METALLB_TEST_MAIN'] || SOURCE_MAIN
