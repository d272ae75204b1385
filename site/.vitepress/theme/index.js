/** The site's own theme, which is in site/theme. */
import { inBrowser } from 'vitepress'
import { watch } from 'vue'
import { warnOfUnsavedWork } from '../../playground/tab-memory.ts'
import Layout from '../../theme/site-layout.vue'
import { languageOf } from '../../theme/words.ts'
import '../../theme/layout.css'
import '../../theme/page.css'
import '../../theme/landing.css'

// oxlint-disable-next-line import/no-default-export -- VitePress reads the default export.
export default {
  Layout,
  // VitePress knows languages only by folders, and our translations are beside their originals.
  enhanceApp({ router, siteData }) {
    if (!inBrowser) return
    warnOfUnsavedWork(window)
    watch(
      () => languageOf(router.route.data.relativePath),
      (lang) => {
        siteData.value = { ...siteData.value, lang }
      },
    )
  },
}
