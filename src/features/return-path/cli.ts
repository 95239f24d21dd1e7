// SPDX-License-Identifier: Apache-2.0
import type { CliFeature } from '../../cli/feature.ts'
import { RETURN_PATH_FLAGS } from './flags.ts'

export const RETURN_PATH_CLI: CliFeature = { daemonFlags: RETURN_PATH_FLAGS }
