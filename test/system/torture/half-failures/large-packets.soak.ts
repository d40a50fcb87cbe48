import { halfFailureTest } from './soak-test.ts'

halfFailureTest(
  'large-packets',
  'topics pause only once while the links of a broker drop large packets',
)
