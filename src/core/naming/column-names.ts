/** The names of a directory's columns. They stand apart, because the console's page shows them too. */

export const columnNames = ['owner', 'group', 'other', 'fourth'] as const
