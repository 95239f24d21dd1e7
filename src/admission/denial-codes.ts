// SPDX-License-Identifier: Apache-2.0
/** Denial codes that only the admission webhooks use. docs/errors.md explains them. */
export const WEBHOOK_DENIAL_CODES = ['bfdProfileInUse'] as const
