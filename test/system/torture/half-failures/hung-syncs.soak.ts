import { halfFailureTest } from './soak-test.ts'

halfFailureTest(
  'hung-syncs',
  'writes leave a broker whose syncs never return, and no second broker may stop',
)
