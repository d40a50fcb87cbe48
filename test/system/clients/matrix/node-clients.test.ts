// The rows that need nothing but this project's packages. `make test-clients` runs the others,
// and adds the faults.

import { testMatrix } from './matrix.ts'

testMatrix({
  rows: '^(kafkajs|platformatic1)\\.(?!safe)',
  events: 'rolls|splits|drain|balancing|merges|recreation',
})
