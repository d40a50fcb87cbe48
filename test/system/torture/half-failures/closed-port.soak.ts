import { halfFailureTest } from './soak-test.ts'

halfFailureTest(
  'closed-port',
  'topics and new groups work while a cluster port refuses connections',
)
