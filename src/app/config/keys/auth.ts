// Configuration keys for authentication.

export const AUTH_KEYS = {
  auth: {
    kind: 'choice',
    default: 'off',
    choices: ['off', 'optional', 'required'],
    section: 'Authentication',
    what: 'Whether clients must log in and have grants. With optional, anonymous clients keep their access, which is only for securing a running cluster: see docs/operate/security.md.',
  },
  admin_password_file: {
    kind: 'text',
    default: '',
    derived: 'none',
    section: 'Authentication',
    what: 'A file with the password of the first user, admin. It takes effect only while the cluster has no users.',
  },
  admin_password_use: {
    kind: 'choice',
    default: 'initial',
    choices: ['initial', 'reset'],
    section: 'Authentication',
    what: 'With reset, every start recreates the user admin from admin_password_file. Use it once if the password is lost.',
  },
} as const
