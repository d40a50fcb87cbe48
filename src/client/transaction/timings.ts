// The fixed durations of the SDK's transactions.

import { ID_EXPIRY_MS_MIN } from '../../model/transaction/types.ts'

/**
 * An idle producer renews its transactional id this often, so that no setting of the brokers lets
 * the id expire.
 */
export const ID_RENEWAL_MS: number = ID_EXPIRY_MS_MIN / 3
/** The time-out of the abort that follows a `close` which has given up. */
export const LAST_ABORT_MS = 500
/** How long a read waits to learn the offsets of the sends that are in flight. */
export const OWN_SENDS_WAIT_MS = 2000
/** How long a read waits for the function of a transaction that wrote after its start. */
export const OWN_TRANSACTION_WAIT_MS = 10_000
