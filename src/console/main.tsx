// The console's shell: login state, navigation and theme.

import { render, type VNode } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import type { Identity } from '../model/access/types.ts'
import type { ApiError } from '../model/http-api.ts'
import { LOGIN_NEEDED, setAuthorization } from './api.ts'
import { usePoll, useWindowEvent } from './hooks.ts'
import { BrokerPage, BrokersPage } from './pages/brokers.tsx'
import { ClusterPage } from './pages/cluster.tsx'
import { GroupPage } from './pages/group.tsx'
import { GroupsPage } from './pages/groups.tsx'
import { LoginPage } from './pages/login.tsx'
import { TopicPage } from './pages/topic.tsx'
import { TopicsPage } from './pages/topics.tsx'
import { TransactionsPage } from './pages/transactions.tsx'
import { UserPage } from './pages/user.tsx'
import { UsersPage } from './pages/users.tsx'
import { useRoute } from './route.ts'
import { ActionHost } from './ui/action.tsx'
import { Empty, PollStatus } from './ui/layout.tsx'

const THEME_KEY = 'eastguard-theme'
const SECTIONS = {
  '': 'Cluster',
  brokers: 'Brokers',
  topics: 'Topics',
  groups: 'Groups',
  transactions: 'Transactions',
  users: 'Users',
}

function pageOf([section = '', name, tab = '']: readonly string[], identity: Identity): VNode {
  if (section === '') return <ClusterPage />
  if (section === 'brokers') return name ? <BrokerPage key={name} name={name} /> : <BrokersPage />
  if (section === 'topics')
    return name ? <TopicPage key={name} name={name} tab={tab || 'records'} /> : <TopicsPage />
  if (section === 'groups') return name ? <GroupPage key={name} name={name} /> : <GroupsPage />
  if (section === 'transactions') return <TransactionsPage />
  if (section !== 'users') return <Empty title="Page not found">Choose a page from the menu.</Empty>
  if (name && identity.user) return <UserPage key={name} name={name} identity={identity} />
  return <UsersPage identity={identity} />
}

function ThemeButton(): VNode {
  const system = matchMedia('(prefers-color-scheme: dark)').matches ? 'dark' : 'light'
  const [theme, setTheme] = useState(localStorage.getItem(THEME_KEY))
  const other = (theme ?? system) === 'dark' ? 'light' : 'dark'
  useLayoutEffect(() => {
    if (theme !== null) localStorage.setItem(THEME_KEY, theme)
    applyTheme()
  }, [theme])
  return (
    <button type="button" onClick={() => setTheme(other)}>
      Use {other} theme
    </button>
  )
}

function applyTheme(): void {
  document.documentElement.style.colorScheme = localStorage.getItem(THEME_KEY) ?? ''
}

function Shell({ onLogOut }: { onLogOut: () => void }): VNode {
  const identity = usePoll<Identity>('whoami', 5000)
  const route = useRoute().path
  const { user, auth = 'off' } = identity.data ?? {}
  return (
    <div class="shell">
      <aside>
        <div class="brand">
          <img src="icon.svg" alt="" />
          EastGuard
        </div>
        <nav aria-label="Main">
          {Object.entries(SECTIONS).map(([path, label]) => (
            <a key={path} href={`#/${path}`} aria-current={(route[0] ?? '') === path && 'page'}>
              {label}
            </a>
          ))}
        </nav>
        {auth !== 'off' && (
          <button type="button" onClick={onLogOut}>
            {user ? `Log out ${user}` : 'Log in'}
          </button>
        )}
        <ThemeButton />
      </aside>
      <main class="stack">
        {identity.data ? pageOf(route, identity.data) : <PollStatus of={identity} />}
      </main>
      <ActionHost />
    </div>
  )
}

function App(): VNode {
  const [loggedOut, setLoggedOut] = useState<{ cause: ApiError | null } | undefined>(undefined)
  const logOut = (cause: ApiError | null): void => {
    setAuthorization(undefined)
    // A failed attempt on the login page ends no login.
    setLoggedOut((last) => last ?? { cause })
  }
  useWindowEvent(LOGIN_NEEDED, (event) => logOut((event as CustomEvent<ApiError | null>).detail))
  return loggedOut ? (
    <LoginPage endedBy={loggedOut.cause} onLogin={() => setLoggedOut(undefined)} />
  ) : (
    <Shell onLogOut={() => logOut(null)} />
  )
}

applyTheme()
render(<App />, document.getElementById('app') as HTMLElement)
