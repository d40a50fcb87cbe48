// The durations of previews.

/** A preview goes on without the figures that it cannot get in this time. */
export const PREVIEW_WITHIN_MS = 3000
