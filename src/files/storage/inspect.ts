/** How the names of files are stored and shown. Every command loads this, so it imports no client. */
export { exists, fileNameOf, fileNamesIn, otherFormsOf, rowNameOf, rowPathOf, storedPathOf } from './file-names.ts'
export { markedName, markedPath, plainFormOf, shownNameOf, shownPathOf, unmarkedName } from './shown-names.ts'
