// How much work a randomized test does: a sample by default, the full count under `make soak`.
// Soak runs every test file that imports this module.

export const SOAK: boolean = process.env['EASTGUARD_SOAK'] === '1'

/** The number of seeds or property runs to use. The default sample is a tenth of `full`. */
export function seedCount(full: number, sample: number = Math.ceil(full / 10)): number {
  return SOAK ? full : sample
}
