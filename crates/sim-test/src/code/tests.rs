use std::path::Path;

use seedlog::time::Instant;

use super::Sources;
use super::frames::in_text;
use crate::trial::Note;

#[test]
fn each_runtime_has_its_frames() {
    for (line, expected) in [
        (r#"  File "/srv/shop/app.py", line 12, in handle"#, "/srv/shop/app.py:12"),
        (" at shop.billing.Invoices$1.run(Invoices.java:7)", "shop/billing/Invoices.java:7"),
        (" at app//shop.Main.main(Main.kt:3) ~[app.jar]", "shop/Main.kt:3"),
        (" /srv/shop/main.go:41 +0x1d", "/srv/shop/main.go:41"),
        ("    at handle (file:///srv/shop/app.mjs:9:11)", "/srv/shop/app.mjs:9"),
        (r#"{"stack":"Error\n    at run (/srv/a.js:2:1)"}"#, "/srv/a.js:2"),
        (
            " at org.springframework.aop.JoinPoint.proceed(Unknown Source)\n \
             at shop.Retry.around(Retry.java:5)\n \
             at org.springframework.aop.Proxy.invoke(Unknown Source)\n \
             at shop.Orders.save(Orders.java:8)",
            "shop/Orders.java:8",
        ),
        ("cannot connect to http://db.example:5432/app.py", ""),
        ("client.go:88: the name of a library's file", ""),
    ] {
        let frames =
            in_text(line).into_iter().map(|frame| format!("{}:{}", frame.path, frame.line));
        assert_eq!(String::from_iter(frames), expected);
    }
}

#[test]
fn a_place_needs_exactly_one_file_of_the_project() {
    let workspace = crate::process::Workspace::new(|| false).unwrap();
    let root = &workspace.directory;
    for path in [".git/HEAD", "src/app.py", "a/x/util.go", "b/x/util.go", "venv/lib/client.py"] {
        std::fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        std::fs::write(root.join(path), "").unwrap();
    }
    let paths =
        [&root.join("src/app.py"), &root.join("venv/lib/client.py"), Path::new("x/util.go")];
    let log = paths.map(|path| Note {
        at: Instant::ZERO,
        process: "app".into(),
        message: format!("{}:1", path.display()),
    });
    let found = Sources::new(&root.join("src")).mentioned_in(&log, &[]);
    assert_eq!(Vec::from_iter(found.into_values()), ["src/app.py"]);
}
