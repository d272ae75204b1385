/** Bugs that enrolling and removing hosts once had; `mutant.ts` explains the fields. */
import type { TestedMutant } from './mutant.ts'

export const enrolmentMutants: readonly TestedMutant[] = [
  {
    name: 'enrolment-expulsion-frees-identities',
    breaks:
      'The identities of an expelled host are free at once, while a member that is cut off still acts as their owner.',
    file: 'src/core/node/hosts/administration.ts',
    find: 'await reserveIdentities(engine, client, new Set(members.map((row) => row.entry.lease)))',
    replace: '',
    reverts: '346f7649',
    test: {
      file: 'test/hosts/enrolment/lives-of-hosts.test.ts',
      title: 'the identity of an expelled owner becomes free',
    },
  },
  {
    name: 'enrolment-copy-acts-as-original',
    breaks: 'A machine with a copy of host.json starts as the original host, and removes it by leaving.',
    file: 'src/core/node/hosts/copied-host.ts',
    find: 'if (runsHere()) return',
    replace: 'return',
    reverts: '497d1ce6',
    test: { file: 'test/hosts/enrolment/tokens.test.ts', title: 'a machine with a copy of host.json' },
  },
  {
    name: 'enrolment-password-keeps-blanks',
    breaks: 'The blank lines that an editor leaves in a password file count as part of the password.',
    file: 'src/core/node/hosts/root-access.ts',
    find: ')?.trim()',
    replace: String.raw`)?.replace(/\r?\n$/, '')`,
    reverts: 'ed941b9b',
    test: { file: 'test/hosts/enrolment/init.test.ts', title: 'passwords and certificates survive pasting' },
  },
  {
    name: 'enrolment-takes-loopback-address',
    breaks: 'A host whose own name resolves to loopback announces 127.0.0.1, so no other host can join.',
    file: 'src/core/node/hosts/host-location.ts',
    find: '[...ownNames, ...found]',
    replace: 'found',
    reverts: '48c8df44',
    test: { file: 'test/hosts/addresses.test.ts', title: 'a host whose own name resolves to loopback' },
  },
]
