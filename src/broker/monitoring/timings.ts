// The durations with which a broker evaluates its alerts. Each rule's own delay is in rules.ts.

import { assert } from '../../base/assert.ts'

/** How often the alert rules are evaluated. */
export const ALERT_EVALUATION_MS = 15_000
/** A value counts as rising if it grows from each window of this length to the next. */
export const TREND_WINDOW_MS = 60_000
assert(ALERT_EVALUATION_MS < TREND_WINDOW_MS, 'every window of a trend has a sample')
/**
 * A reduced margin raises an alert after this long, which is more than a restart or a move of
 * shards usually takes.
 */
export const MARGIN_REDUCED_MS = 120_000
/**
 * An object store or a backup that fails raises an alert after this long, so that a short outage
 * raises none.
 */
export const STORE_FAILING_MS = 300_000
/** A record that a group has not finished raises an alert at this age. */
export const UNFINISHED_ALERT_MS = 3_600_000
/** A segment that has waited this long for its upload raises an alert. */
export const UPLOAD_LAG_ALERT_MS = 3_600_000
