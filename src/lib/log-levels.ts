// SPDX-License-Identifier: Apache-2.0
/** Defines the values of --log-level. They are separate from the logger, so that parsing flags does not load pino. */

/** Values of --log-level, as in MetalLB. `all` is equivalent to `debug`, and `none` disables logging. */
export const LOG_LEVELS = ['all', 'debug', 'info', 'warn', 'error', 'none'] as const
export type LogLevel = (typeof LOG_LEVELS)[number]
