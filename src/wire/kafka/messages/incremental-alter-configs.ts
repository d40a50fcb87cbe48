import { ALTER_CONFIGS } from './alter-configs.ts'

export const INCREMENTAL_ALTER_CONFIGS = {
  name: 'IncrementalAlterConfigs',
  key: 44,
  versions: [0, 1],
  flexibleFrom: 1,
  request: {
    resources: [
      '[]',
      {
        resourceType: 'int8',
        resourceName: 'string',
        configs: [
          '[]',
          {
            name: 'string',
            configOperation: 'int8',
            value: 'string?',
          },
        ],
      },
    ],
    validateOnly: 'bool',
  },
  response: ALTER_CONFIGS.response,
} as const
