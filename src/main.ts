// SPDX-License-Identifier: Apache-2.0
/** Entry point of the `metallb` binary. Runs the daemon or CLI subcommand that the first argument names. */
import { dispatchCommand } from './commands.ts'

dispatchCommand(process.argv)
