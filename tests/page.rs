//! Tests the page that `sim explain --html` writes in a real browser. `page/click_through.js`
//! exercises all of its controls.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::process::Command;

use crate::released::sim_in;
use crate::shrink::folder;

/// A script that runs before the page's own script and collects errors and console warnings.
const LISTENER: &str = "<head><script>window.troubles = [];
addEventListener('error', event => troubles.push(event.message ?? 'a file is missing'), true);
addEventListener('unhandledrejection', event => troubles.push(String(event.reason)));
console.error = console.warn = (...words) => troubles.push(words.join(' '));</script>";

fn browser() -> Option<&'static str> {
    let runs = |name: &&str| {
        Command::new(name).arg("--version").output().is_ok_and(|it| it.status.success())
    };
    ["chromium", "chromium-browser", "google-chrome"].into_iter().find(runs)
}

/// Runs `click_through.js` on the page. Returns "ok" or the first failure.
fn click_through(browser: &str, page: &str, folder: &Path) -> String {
    let clicks = format!("<script>{}</script></body>", include_str!("page/click_through.js"));
    let file = folder.join("clicked.html");
    let page = page.replacen("<head>", LISTENER, 1).replacen("</body>", &clicks, 1);
    fs::write(&file, page).expect("the page is written");
    // Chromium's sandbox does not work as root.
    let is_root = fs::metadata(&file).is_ok_and(|file| file.uid() == 0);
    let output = Command::new(browser)
        .args(["--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking"])
        .args(["--disable-component-update", "--disable-sync", "--window-size=1400,1000"])
        .args(is_root.then_some("--no-sandbox"))
        .arg(format!("--user-data-dir={}", folder.join("profile").display()))
        .args(["--virtual-time-budget=20000", "--dump-dom"])
        .arg(&file)
        .output()
        .expect("the browser starts");
    let dom = String::from_utf8_lossy(&output.stdout);
    let outcome = dom.split("<body data-outcome=\"").nth(1).and_then(|it| it.split('"').next());
    outcome.map_or_else(|| String::from_utf8_lossy(&output.stderr).into_owned(), str::to_owned)
}

#[test]
fn a_page_is_small_and_everything_on_it_works() {
    let folder = folder("page");
    let browser = browser();
    let long = "# </script><img src=x> & \"/*DATA*/\" stay text.\n[phases]\nsafety = \"40s\"\n\
                [[fault]]\nkind = \"crash\"\ncount = 2\n";
    fs::write(folder.join("<img>.toml"), long).unwrap();
    let runs = [("scenarios/zoo/truncate-to-hw.toml", 1), ("<img>.toml", 0)];
    for (run, verdict) in runs {
        let (code, text) =
            sim_in(&folder, &format!("explain {run} --no-shrink --seeds 3 --html page.html"));
        assert_eq!(code, Some(verdict), "{text}");
        let page = fs::read_to_string(folder.join("page.html")).unwrap();
        assert!(page.len() < 5_000_000, "{run}: {} bytes", page.len());
        assert!(page.contains("\"without\":\"no violation\""), "{run}: no fault has a toggle");
        if let Some(browser) = browser {
            assert_eq!(click_through(browser, &page, &folder), "ok", "{run}");
        }
    }
    if browser.is_none() {
        // Write directly to stderr, because the test harness captures the output of `eprintln!`.
        let line = b"skipped: chromium is missing; run scripts/install-test-tools\n";
        std::io::stderr().write_all(line).unwrap();
    }
}
