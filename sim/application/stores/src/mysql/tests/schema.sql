CREATE USER shop IDENTIFIED BY 'own';
SET GLOBAL innodb_lock_wait_timeout = 7;
CREATE TABLE stock (id int PRIMARY KEY, n int);
CREATE TABLE orders (id bigint AUTO_INCREMENT PRIMARY KEY, note longtext, paid bit DEFAULT 0);
CREATE TABLE items (parent bigint, FOREIGN KEY (parent) REFERENCES orders (id) ON DELETE CASCADE);
CREATE TABLE audit (n int) ENGINE = MyISAM;
CREATE TABLE orders_seq (next_val bigint);
INSERT INTO stock VALUES (1, 1);
CREATE VIEW available AS SELECT * FROM stock WHERE n > 0;
DELIMITER $$
CREATE DEFINER = shop@localhost TRIGGER deleted AFTER DELETE ON orders FOR EACH ROW BEGIN
    INSERT INTO audit VALUES (0);
END$$
CREATE PROCEDURE restock(amount int) BEGIN
    UPDATE stock SET n = amount WHERE id = 1;
    SELECT amount;
    COMMIT;
END$$
CREATE FUNCTION reserve() RETURNS int BEGIN
    UPDATE stock SET n = n - 1;
    RETURN 1;
END$$
