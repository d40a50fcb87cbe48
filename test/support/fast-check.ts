// fast-check with a fixed seed, so that a property test never fails by chance. `make soak` and
// `make release-check` set a fresh PROPERTY_SEED.

import * as fc from 'fast-check'

fc.configureGlobal({ seed: Number(process.env['PROPERTY_SEED'] ?? 1) })

export { fc }
