// SPDX-License-Identifier: Apache-2.0
import type { CliFeature } from '../../cli/feature.ts'
import { RETRY_FLAGS } from './flags.ts'

export const RETRY_CLI: CliFeature = { daemonFlags: RETRY_FLAGS }
