import { existsSync } from 'node:fs'

/** The `skip` option of a test that needs Linux's /proc. */
export const NO_PROC: string | false = !existsSync('/proc/self/status') && 'there is no /proc'
